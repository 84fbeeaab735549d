internal import CCrypto
internal import Glibc

/// An X.509 certificate.
@safe package final class Certificate: @unchecked Sendable {  // never changed, and libcrypto counts in safe steps
    let x509: OpaquePointer

    init(taking x509: OpaquePointer) { unsafe self.x509 = x509 }

    deinit { unsafe X509_free(x509) }

    package convenience init(der: [UInt8]) throws(CertificateError) {
        let x509 = unsafe der.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return unsafe d2i_X509(nil, &start, bytes.count)
        }
        guard let x509 = unsafe x509 else {
            ERR_clear_error()
            throw CertificateError("a certificate that cannot be read")
        }
        unsafe self.init(taking: x509)
    }

    /// All that stand in a PEM file, in their order; other blocks are passed over.
    package static func read(pem: [UInt8]) throws(CertificateError) -> [Certificate] {
        unsafe try Blocks.read(pem, "a certificate that cannot be read") { bio in
            unsafe PEM_read_bio_X509(bio, nil, nil, nil).map { unsafe Certificate(taking: $0) }
        }
    }

    /// Whose it is.
    package var subject: CertificateSubject {
        var subject = CertificateSubject(commonName: commonName)
        let extensionValue = unsafe X509_get_ext_d2i(x509, NID_subject_alt_name, nil, nil)
        guard let names = unsafe extensionValue.map({ OpaquePointer($0) }) else { return subject }
        defer { unsafe GENERAL_NAMES_free(names) }
        for index in 0..<(unsafe OPENSSL_sk_num(names)) {
            guard let value = unsafe OPENSSL_sk_value(names, index) else { continue }
            let name = unsafe value.assumingMemoryBound(to: GENERAL_NAME.self).pointee
            switch unsafe name.type {
            case GEN_DNS: subject.dnsNames.append(String(decoding: unsafe Self.bytes(name.d.ia5), as: UTF8.self))
            case GEN_URI: subject.uris.append(String(decoding: unsafe Self.bytes(name.d.ia5), as: UTF8.self))
            case GEN_IPADD: subject.addresses.append(unsafe Self.bytes(name.d.ip))
            default: break
            }
        }
        return subject
    }

    private var commonName: String {
        let name = unsafe X509_get_subject_name(x509)
        // Of several, the last one counts. Go reads it so, and with it etcd and many authorities.
        var index: Int32 = -1
        while case let next = unsafe X509_NAME_get_index_by_NID(name, NID_commonName, index), next >= 0 { index = next }
        guard index >= 0 else { return "" }
        let string = unsafe X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, index))
        var text: UnsafeMutablePointer<UInt8>?
        let count = unsafe ASN1_STRING_to_UTF8(&text, string)
        guard count >= 0, let text = unsafe text else { return "" }
        defer { unsafe CRYPTO_free(text, #file, #line) }
        return unsafe String(decoding: UnsafeBufferPointer(start: text, count: Int(count)), as: UTF8.self)
    }

    private static func bytes(_ string: UnsafePointer<ASN1_STRING>?) -> [UInt8] {
        guard let string = unsafe string, let data = unsafe ASN1_STRING_get0_data(string) else { return [] }
        return unsafe Array(UnsafeBufferPointer(start: data, count: Int(ASN1_STRING_length(string))))
    }

    /// Whether it is for that name or address. Its common name does not count, and its wildcards do.
    package func covers(_ host: String) -> Bool {
        if unsafe X509_check_ip_asc(x509, host, 0) == 1 { return true }
        let rules = UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT)
        return unsafe X509_check_host(x509, host, host.utf8.count, rules, nil) == 1
    }

    // MARK: Time

    /// In seconds since 1970.
    package var begin: Int64 { unsafe Self.seconds(X509_get0_notBefore(x509)) }
    package var end: Int64 { unsafe Self.seconds(X509_get0_notAfter(x509)) }

    private static func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64 {
        var parts = unsafe tm()
        guard unsafe ASN1_TIME_to_tm(time, &parts) == 1 else { return 0 }
        return Int64(unsafe timegm(&parts))
    }

    // MARK: Number

    package var serialNumber: String {
        guard let number = unsafe ASN1_INTEGER_to_BN(X509_get0_serialNumber(x509), nil) else { return "" }
        defer { unsafe BN_free(number) }
        guard let text = unsafe BN_bn2hex(number) else { return "" }
        defer { unsafe CRYPTO_free(text, #file, #line) }
        // As Go prints it, for those who search logs.
        return unsafe String(cString: text).lowercased().trimmingPrefix("0").description
    }
}

/// Whom a certificate names.
package struct CertificateSubject: Hashable, Sendable {
    /// Empty where there is none.
    package var commonName: String
    package var dnsNames: [String] = []
    package var uris: [String] = []
    /// Four bytes or sixteen.
    package var addresses: [[UInt8]] = []

    package init(commonName: String) { self.commonName = commonName }
}

/// Why a certificate, or a file of them, is of no use.
package struct CertificateError: Error, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// The blocks of one kind in a PEM file.
enum Blocks {
    static func read<Value>(
        _ pem: [UInt8], _ problem: String, _ next: (OpaquePointer) -> Value?
    ) throws(CertificateError) -> [Value] {
        let (values, isWhole) = unsafe pem.withUnsafeBytes { bytes -> ([Value], Bool) in
            guard let bio = unsafe BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count)) else {
                return ([], pem.isEmpty)
            }
            defer { unsafe BIO_free(bio) }
            var values: [Value] = []
            while let value = unsafe next(bio) { values.append(value) }
            let isWhole = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE
            ERR_clear_error()
            return (values, isWhole)
        }
        guard isWhole else { throw CertificateError(problem) }
        return values
    }
}

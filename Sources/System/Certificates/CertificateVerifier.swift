internal import CCrypto
internal import Glibc
internal import Synchronization

/// Judges the certificates that the other end shows.
@safe package final class CertificateVerifier: @unchecked Sendable {  // libcrypto's store has a lock
    package enum Role: Sendable {
        case client
        /// Who was dialled by this name or address; nil: whoever it is.
        case server(host: String?)
    }

    private let store: OpaquePointer
    private let revoked: [RevocationList]
    /// Reading the system's authorities takes 30 ms, and most members never need them.
    private let lacksSystemAuthorities: Mutex<Bool>

    /// - Parameter authorities: who vouches for others; nil: those that the system trusts.
    package init(authorities: [Certificate]?, revoked: [RevocationList] = []) {
        guard let store = unsafe X509_STORE_new() else { fatalError("out of memory") }
        unsafe self.store = store
        self.revoked = revoked
        lacksSystemAuthorities = Mutex(authorities == nil)
        for authority in authorities ?? [] { _ = unsafe X509_STORE_add_cert(store, authority.x509) }
        ERR_clear_error()
    }

    deinit { unsafe X509_STORE_free(store) }

    /// - Parameter chain: as the other end sent it, its own certificate first.
    /// - Throws: what is wrong, in the words of Go's library, which people search for.
    package func verify(_ chain: [Certificate], as role: Role) throws(CertificateError) {
        guard let leaf = chain.first else { throw CertificateError("tls: there is no certificate") }
        lacksSystemAuthorities.withLock { lacks in
            guard lacks else { return }
            _ = unsafe X509_STORE_set_default_paths(store)
            // It reports no failure, for example for want of a file descriptor.
            lacks = unsafe OPENSSL_sk_num(X509_STORE_get0_objects(store)) == 0
        }
        guard let context = unsafe X509_STORE_CTX_new(), let others = unsafe OPENSSL_sk_new_null() else {
            fatalError("out of memory")
        }
        defer {
            unsafe X509_STORE_CTX_free(context)
            unsafe OPENSSL_sk_free(others)
            ERR_clear_error()
        }
        for certificate in chain.dropFirst() { _ = unsafe OPENSSL_sk_push(others, UnsafeRawPointer(certificate.x509)) }
        guard unsafe X509_STORE_CTX_init(context, store, leaf.x509, others) == 1 else { fatalError("out of memory") }
        let rules = unsafe X509_STORE_CTX_get0_param(context)
        // Whoever stands in the file of authorities is one, as in Go: also one that another one vouches for.
        _ = unsafe X509_VERIFY_PARAM_set_flags(rules, UInt(X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_TRUSTED_FIRST))
        var name: String?
        switch role {
        case .client: _ = unsafe X509_STORE_CTX_set_purpose(context, X509_PURPOSE_SSL_CLIENT)
        case .server(let host):
            _ = unsafe X509_STORE_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER)
            name = host
            if let host, unsafe X509_VERIFY_PARAM_set1_ip_asc(rules, host) != 1 {
                unsafe X509_VERIFY_PARAM_set_hostflags(rules, UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT))
                guard unsafe X509_VERIFY_PARAM_set1_host(rules, host, host.utf8.count) == 1 else {
                    throw CertificateError("x509: \"\(host)\" is no host name")
                }
            }
        }
        guard unsafe X509_verify_cert(context) == 1 else {
            let code = unsafe X509_STORE_CTX_get_error(context)
            let culprit = unsafe X509_STORE_CTX_get_current_cert(context).map { x509 in
                _ = unsafe X509_up_ref(x509)
                return unsafe Certificate(taking: x509)
            }
            throw CertificateError(Self.text(code, of: culprit ?? leaf, name))
        }
        unsafe try checkRevocation(context)
    }

    /// Also those between the certificate and its authority.
    private func checkRevocation(_ context: OpaquePointer) throws(CertificateError) {
        guard !revoked.isEmpty, let chain = unsafe X509_STORE_CTX_get0_chain(context) else { return }
        for index in 0..<(unsafe OPENSSL_sk_num(chain)) {
            guard let x509 = unsafe OPENSSL_sk_value(chain, index).map({ OpaquePointer($0) }) else { continue }
            _ = unsafe X509_up_ref(x509)
            let certificate = unsafe Certificate(taking: x509)
            if revoked.contains(where: { $0.names(certificate) }) {
                throw CertificateError("transport: certificate serial \(certificate.serialNumber) revoked")
            }
        }
    }

    private static func text(_ code: Int32, of certificate: Certificate, _ host: String?) -> String {
        let reason: String
        switch code {
        case X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID:
            let now = Int64(time(nil))
            let relation =
                now > certificate.end
                ? "after \(UTCTime.text(certificate.end))" : "before \(UTCTime.text(certificate.begin))"
            reason = "certificate has expired or is not yet valid: current time \(UTCTime.text(now)) is \(relation)"
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
            X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
            X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE, X509_V_ERR_CERT_SIGNATURE_FAILURE:
            reason = "certificate signed by unknown authority"
        case X509_V_ERR_INVALID_PURPOSE: reason = "certificate specifies an incompatible key usage"
        case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH:
            let names = certificate.subject.hosts.joined(separator: ", ")
            reason = "certificate is valid for \(names.isEmpty ? "no host" : names), not \(host ?? "")"
        default: reason = unsafe String(cString: X509_verify_cert_error_string(Int(code)))
        }
        return "tls: failed to verify certificate: x509: \(reason)"
    }
}

extension CertificateSubject {
    /// Names and addresses, as people write them.
    package var hosts: [String] { dnsNames + addressTexts }

    package var addressTexts: [String] {
        addresses.compactMap { address in
            var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
            let family = address.count == 4 ? AF_INET : AF_INET6
            guard address.count == 4 || address.count == 16,
                unsafe inet_ntop(family, address, &text, socklen_t(text.count)) != nil
            else { return nil }
            return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }
    }
}

/// Seconds since 1970 as people read them.
package enum UTCTime {
    package static func text(_ seconds: Int64) -> String {
        var moment = time_t(seconds)
        var parts = unsafe tm()
        _ = unsafe gmtime_r(&moment, &parts)
        func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
        let day = unsafe "\(parts.tm_year + 1_900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday))"
        let hour = unsafe "\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec))"
        return "\(day)T\(hour)Z"
    }
}

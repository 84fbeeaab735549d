/// A number in the form of ids and hashes: hexadecimal, without leading zeros.
package func hex(_ number: UInt64) -> String { String(number, radix: 16) }

/// Two digits for each byte.
package func hex(bytes: [UInt8]) -> String {
    let digits = Array("0123456789abcdef".utf8)
    var text: [UInt8] = []
    text.reserveCapacity(2 * bytes.count)
    for byte in bytes {
        text.append(digits[Int(byte >> 4)])
        text.append(digits[Int(byte & 15)])
    }
    return String(decoding: text, as: UTF8.self)
}

import StorageEngine
import Testing

struct FindTests {
    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `the newest layer that has a key decides`(seed: UInt64) throws {
        var random = SplitMix(seed)
        let engine = MemoryEngine()
        var store = try LayeredStore(engine: engine)
        var expected: [[UInt8]: [UInt8]] = [:]
        var frozen: FrozenLayer?
        for number in 0...UInt8.max {
            let key = [UInt8(random.next() % 8)]
            switch random.next() % 10 {
            case 0..<5:
                store.put(.versions, key: key, value: [number])
                expected[key] = [number]
            case 5..<8:
                store.delete(.versions, key: key)
                expected[key] = nil
            default:
                if let layer = frozen.take() {
                    try layer.commit(to: engine)
                    try store.retire()
                } else {
                    frozen = store.freeze()
                }
            }
            let cursor = store.view.makeCursor(.versions)
            for key in (0...8).map({ [UInt8($0)] }) {
                #expect(key.withUnsafeBytes { cursor.find($0) ? Array(cursor.value) : nil } == expected[key])
            }
        }
    }
}

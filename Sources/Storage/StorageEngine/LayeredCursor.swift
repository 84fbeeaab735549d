internal import ByteCodec

/// A cursor over a table of a view, which merges the view's layers. Only one thread may use it. It keeps the layers
/// alive.
///
/// Each layer has its own cursor. The current row is the one with the least key, or with the greatest when moving back.
/// If several layers have the same key, the newest one counts, and if its row is a tombstone, the key is skipped.
/// Layers without rows in this table do not take part, so a table without recent writes is read at the engine's own
/// speed.
@safe package final class LayeredCursor: EngineCursor {
    private enum Source {
        case none, active, frozen, engine
    }

    private var active: TreeCursor?
    private var frozen: TreeCursor?
    private var engine: (any EngineCursor)?
    /// The source of the engine's cursor, which is made only when it is needed. Often a row was written recently, and
    /// is found in memory.
    private let snapshot: (any EngineSnapshot)?
    private let table: Table
    private let isEngineAlone: Bool

    /// The current key of each layer; nil if the layer has no more rows in this direction.
    private var activeKey: UnsafeRawBufferPointer? = nil
    private var frozenKey: UnsafeRawBufferPointer? = nil
    private var engineKey: UnsafeRawBufferPointer? = nil
    private var isForward = true

    /// The layer that has the current row.
    private var current = Source.none
    /// Which layers have the current key.
    private var activeIsCurrent = false
    private var frozenIsCurrent = false
    private var engineIsCurrent = false

    /// Merges cursors; nil means that a layer has no rows. Engines that keep some rows in trees use this too.
    package init(active: TreeCursor?, frozen: TreeCursor?, engine: (any EngineCursor)?) {
        self.active = active
        self.frozen = frozen
        self.engine = engine
        snapshot = nil
        table = .meta
        isEngineAlone = active == nil && frozen == nil && engine != nil
    }

    /// Creates the engine's cursor only when something is looked for there.
    init(active: TreeCursor?, frozen: TreeCursor?, snapshot: (any EngineSnapshot)?, table: Table) {
        self.active = active
        self.frozen = frozen
        isEngineAlone = active == nil && frozen == nil && snapshot != nil
        engine = isEngineAlone ? snapshot?.makeCursor(table) : nil
        self.snapshot = snapshot
        self.table = table
    }

    private func openEngine() {
        if engine == nil, let snapshot { engine = snapshot.makeCursor(table) }
    }

    // MARK: Moves

    package func seek(_ key: UnsafeRawBufferPointer) -> Bool {
        if isEngineAlone, let engine { return unsafe engine.seek(key) }
        openEngine()
        isForward = true
        unsafe setActive(active?.seek(key))
        unsafe setFrozen(frozen?.seek(key))
        unsafe setEngine(engine?.seek(key))
        return settle()
    }

    package func seekBefore(_ key: UnsafeRawBufferPointer) -> Bool {
        if isEngineAlone, let engine { return unsafe engine.seekBefore(key) }
        openEngine()
        isForward = false
        unsafe setActive(active?.seekBefore(key))
        unsafe setFrozen(frozen?.seekBefore(key))
        unsafe setEngine(engine?.seekBefore(key))
        return settle()
    }

    /// Moves to the row with exactly this key; false if there is none. It stops at the newest layer that has the key.
    ///
    /// After this, only ``key`` and ``value`` can be read. Seek again before moving.
    package func find(_ key: UnsafeRawBufferPointer) -> Bool {
        if !isEngineAlone {
            if unsafe active?.find(key) == true {
                setActive(true)
                current = .active
                return active?.isTombstone == false
            }
            if unsafe frozen?.find(key) == true {
                setFrozen(true)
                current = .frozen
                return frozen?.isTombstone == false
            }
            openEngine()
        }
        guard let engine, unsafe engine.seek(key) else { return false }
        let found = unsafe engine.key
        unsafe engineKey = unsafe found
        current = .engine
        return unsafe haveEqualBytes(found, key)
    }

    package func first() -> Bool {
        if isEngineAlone, let engine { return engine.first() }
        openEngine()
        isForward = true
        setActive(active?.first())
        setFrozen(frozen?.first())
        setEngine(engine?.first())
        return settle()
    }

    package func last() -> Bool {
        if isEngineAlone, let engine { return engine.last() }
        openEngine()
        isForward = false
        setActive(active?.last())
        setFrozen(frozen?.last())
        setEngine(engine?.last())
        return settle()
    }

    package func next() -> Bool {
        if isEngineAlone, let engine { return engine.next() }
        guard current != .none else { return false }
        if !isForward { turn() }
        step()
        return settle()
    }

    package func previous() -> Bool {
        if isEngineAlone, let engine { return engine.previous() }
        guard current != .none else { return false }
        if isForward { turn() }
        step()
        return settle()
    }

    /// Valid until the cursor moves.
    package var key: UnsafeRawBufferPointer {
        if isEngineAlone, let engine { return unsafe engine.key }
        guard let key = unsafe currentKey else { preconditionFailure("a cursor at no place was read") }
        return unsafe key
    }

    /// Valid until the cursor moves.
    package var value: UnsafeRawBufferPointer {
        let value: UnsafeRawBufferPointer? =
            switch current {
            case .active: unsafe active?.value
            case .frozen: unsafe frozen?.value
            case .engine: unsafe engine?.value
            case .none: unsafe isEngineAlone ? engine?.value : nil
            }
        guard let value = unsafe value else { preconditionFailure("a cursor at no place was read") }
        return unsafe value
    }

    /// Whether the current row comes from memory, not from the engine.
    package var isFromTree: Bool { current == .active || current == .frozen }

    // MARK: Merging

    private var currentKey: UnsafeRawBufferPointer? {
        switch current {
        case .active: unsafe activeKey
        case .frozen: unsafe frozenKey
        case .engine: unsafe engineKey
        case .none: nil
        }
    }

    private func setActive(_ found: Bool?) { unsafe activeKey = found == true ? active?.key : nil }
    private func setFrozen(_ found: Bool?) { unsafe frozenKey = found == true ? frozen?.key : nil }
    private func setEngine(_ found: Bool?) { unsafe engineKey = found == true ? engine?.key : nil }

    /// Moves all layers that are at the current key.
    private func step() {
        if activeIsCurrent { setActive(isForward ? active?.next() : active?.previous()) }
        if frozenIsCurrent { setFrozen(isForward ? frozen?.next() : frozen?.previous()) }
        if engineIsCurrent { setEngine(isForward ? engine?.next() : engine?.previous()) }
    }

    /// Changes the direction: moves all layers that are not at the current key to its other side. The layers at the
    /// current key keep its bytes valid.
    private func turn() {
        guard let key = unsafe currentKey else { return }
        isForward.toggle()
        if !activeIsCurrent { unsafe setActive(isForward ? active?.seek(key) : active?.seekBefore(key)) }
        if !frozenIsCurrent { unsafe setFrozen(isForward ? frozen?.seek(key) : frozen?.seekBefore(key)) }
        if !engineIsCurrent { unsafe setEngine(isForward ? engine?.seek(key) : engine?.seekBefore(key)) }
    }

    /// Finds the next row among the positions of the layers; false if there is none.
    private func settle() -> Bool {
        while true {
            current = .none
            activeIsCurrent = false
            frozenIsCurrent = false
            engineIsCurrent = false
            var best: UnsafeRawBufferPointer? = nil
            if let key = unsafe activeKey {
                unsafe best = unsafe key
                current = .active
                activeIsCurrent = true
            }
            if let key = unsafe frozenKey {
                let order = unsafe precedence(of: key, over: best)
                if order < 0 {
                    unsafe best = unsafe key
                    current = .frozen
                    activeIsCurrent = false
                }
                frozenIsCurrent = order <= 0
            }
            if let key = unsafe engineKey {
                let order = unsafe precedence(of: key, over: best)
                if order < 0 {
                    current = .engine
                    activeIsCurrent = false
                    frozenIsCurrent = false
                }
                engineIsCurrent = order <= 0
            }
            switch current {
            case .none: return false
            case .engine: return true
            case .active: if active?.isTombstone == false { return true }
            case .frozen: if frozen?.isTombstone == false { return true }
            }
            step()
        }
    }

    /// Less than 0 if `key` comes before `best` in the cursor's direction.
    private func precedence(of key: UnsafeRawBufferPointer, over best: UnsafeRawBufferPointer?) -> Int {
        guard let best = unsafe best else { return -1 }
        let order = unsafe compareBytes(key, best)
        return isForward ? order : -order
    }
}

import CRocksDB

/// The options for opening a database: little memory, complete commits, checked blocks (decision 0022).
@safe final class RocksDBSettings {
    /// For the database, and for the column family of all tables but `versions`.
    let handle: OpaquePointer
    /// For the column family of `versions`.
    let versions: OpaquePointer
    private let cache: OpaquePointer
    private let tables: OpaquePointer

    /// `InfoLogLevel::NUM_INFO_LOG_LEVELS` of rocksdb/env.h.
    private static let aboveAllLevels: Int32 = 6
    private static let pointInTimeRecovery = Int32(rocksdb_point_in_time_recovery)
    private static let twoLevelIndex = Int32(rocksdb_block_based_table_index_type_two_level_index_search)
    private static let lz4 = Int32(rocksdb_lz4_compression)
    private static let zstd = Int32(rocksdb_zstd_compression)
    private static let defaultWindowBits: Int32 = -14

    init(_ options: RocksDBEngine.Options, isNew: Bool) {
        unsafe handle = rocksdb_options_create()
        // Few shards, because each gets only a part of the limit, and a block that is larger than its shard is not
        // cached.
        let limits = unsafe rocksdb_lru_cache_options_create()
        unsafe rocksdb_lru_cache_options_set_capacity(limits, options.blockCacheBytes)
        unsafe rocksdb_lru_cache_options_set_num_shard_bits(limits, 2)
        unsafe cache = rocksdb_cache_create_lru_opts(limits)
        unsafe rocksdb_lru_cache_options_destroy(limits)
        unsafe tables = rocksdb_block_based_options_create()

        // A start need not wait until the log's rows are compressed into tables. The C API has no setter for this.
        var message: UnsafeMutablePointer<CChar>? = nil
        unsafe rocksdb_get_options_from_string(handle, "avoid_flush_during_recovery=true", handle, &message)
        if let text = unsafe RocksDBDatabase.take(message) { preconditionFailure("RocksDB lacks an option: \(text)") }

        // In an existing database, a missing file is damage. RocksDB must not start an empty one.
        unsafe rocksdb_options_set_create_if_missing(handle, isNew ? 1 : 0)
        unsafe rocksdb_options_set_create_missing_column_families(handle, isNew ? 1 : 0)
        unsafe rocksdb_options_set_paranoid_checks(handle, 1)
        // All commits are synced, so an incomplete record at the end of the log was never acknowledged. If it is damage
        // instead, the state goes back to the commit before it. Then the member's own log continues from there, or the
        // member refuses to start (RecoveredLog.reconcile).
        unsafe rocksdb_options_set_wal_recovery_mode(handle, Self.pointInTimeRecovery)

        // The log's size decides when both families write their buffers, so the smaller one does not hold back the log.
        // (`atomic_flush` would do that too, but can hang after a failed write: RocksDB's issue 11872.)
        unsafe rocksdb_options_set_max_total_wal_size(handle, UInt64(options.writeBufferBytes))
        unsafe rocksdb_options_set_write_buffer_size(handle, options.writeBufferBytes * 3 / 2)
        unsafe rocksdb_options_set_max_write_buffer_number(handle, 2)
        unsafe rocksdb_options_set_max_open_files(handle, Int32(clamping: options.openFilesMax))
        // One job writes buffers. The other merges, for a few seconds at a time: RocksDB stops all writes if new tables
        // wait for too long.
        unsafe rocksdb_options_set_max_background_jobs(handle, 2)
        unsafe rocksdb_options_set_max_compaction_bytes(handle, 64 << 20)
        // After a compaction, a new table has the oldest keys (deleted) and the newest. So it overlaps all of the first
        // level, which must be small.
        unsafe rocksdb_options_set_max_bytes_for_level_base(handle, 32 << 20)
        unsafe rocksdb_options_set_target_file_size_base(handle, 16 << 20)
        unsafe rocksdb_options_set_level_compaction_dynamic_level_bytes(handle, 1)
        // Sync regularly. Otherwise a burst of writes would collect in the disk's cache, and the member's log would
        // have to wait for it.
        unsafe rocksdb_options_set_bytes_per_sync(handle, 1 << 20)
        // Otherwise the last reader of a merged table would delete its file, and that may be an event loop.
        unsafe rocksdb_options_set_avoid_unnecessary_blocking_io(handle, 1)

        unsafe rocksdb_block_based_options_set_block_cache(tables, cache)
        unsafe rocksdb_block_based_options_set_block_size(tables, options.blockBytes)
        // Otherwise indexes would be outside the cache, and grow with the data. They have two levels, because a whole
        // index may be larger than a shard, and would then be read again for each row.
        unsafe rocksdb_block_based_options_set_cache_index_and_filter_blocks(tables, 1)
        unsafe rocksdb_block_based_options_set_index_type(tables, Self.twoLevelIndex)
        unsafe rocksdb_block_based_options_set_pin_top_level_index_and_filter(tables, 1)
        unsafe rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(tables, 1)
        unsafe rocksdb_block_based_options_set_format_version(tables, 5)
        unsafe rocksdb_options_set_block_based_table_factory(handle, tables)

        // RocksDB must not write to its file LOG: after a line that a full disk has refused, the next one aborts the
        // process in builds with assertions, such as Debian's. Errors still come with the calls.
        unsafe rocksdb_options_set_info_log_level(handle, Self.aboveAllLevels)
        unsafe rocksdb_options_set_keep_log_file_num(handle, 2)
        unsafe rocksdb_options_set_stats_dump_period_sec(handle, 0)
        unsafe rocksdb_options_set_stats_persist_period_sec(handle, 0)
        unsafe rocksdb_options_set_max_manifest_file_size(handle, 4 << 20)

        // New versions follow all others, so their tables move down without being merged. But RocksDB would rewrite
        // them for a level with another compression.
        unsafe versions = rocksdb_options_create_copy(handle)
        unsafe rocksdb_options_set_compression(versions, Self.zstd)
        unsafe rocksdb_options_set_compression_options(versions, Self.defaultWindowBits, 1, 0, 0)
        unsafe rocksdb_options_set_compression(handle, Self.lz4)
        unsafe rocksdb_options_set_bottommost_compression(handle, Self.zstd)

        // Free the space of deleted rows soon: a table is merged if it has so many deletions among so many consecutive
        // rows. A single version may be large.
        unsafe rocksdb_options_add_compact_on_deletion_collector_factory(handle, 4_096, 2_048)
        unsafe rocksdb_options_add_compact_on_deletion_collector_factory(versions, 4_096, 1)
    }

    deinit {
        unsafe rocksdb_options_destroy(handle)
        unsafe rocksdb_options_destroy(versions)
        unsafe rocksdb_block_based_options_destroy(tables)
        unsafe rocksdb_cache_destroy(cache)
    }
}

// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import "strconv"

// Thresholds for the number of tables in level 0.
const (
	eagerTables = 4 // triggers a compaction; RocksDB's default
	lazyTables  = 8 // triggers a compaction in a store that is rarely scanned
	// At maxNewTables, compaction has fallen behind, and Load stops ingesting tables. RocksDB has no such limit itself:
	// it slows only ordinary writes.
	maxNewTables = 16
)

// rowsPerScan is the ratio of written rows to scans above which delaying compaction pays off.
const rowsPerScan = 32

// newTables returns the number of tables in level 0.
func (b *base) newTables() int {
	n, _ := strconv.Atoi(b.db.r.GetPropertyCF("rocksdb.num-files-at-level0", b.family)) // 0 if the property is unavailable
	return n
}

// paceCompaction sets the compaction trigger to eagerTables or lazyTables, before a table with the given number of rows
// is loaded. A compaction of level 0 rewrites the whole level below, so waiting for twice as many tables halves its
// cost per row. Waiting slows scans, which read a block of each table. It hardly slows lookups, which skip tables by
// their Bloom filters.
//
// Each change of the trigger writes an options file, so the change waits until this load could reach eagerTables. A
// load can add two tables, because it may also flush the memtable.
func (b *base) paceCompaction(rows int) {
	lazy := b.scans.Swap(0)*rowsPerScan < int64(rows)
	if lazy == b.lazy || b.newTables() < eagerTables-2 {
		return
	}
	tables := eagerTables
	if lazy {
		tables = lazyTables
	}
	if b.db.r.SetOptionsCF(b.family, []string{"level0_file_num_compaction_trigger"}, []string{strconv.Itoa(tables)}) == nil {
		b.lazy = lazy // else the next load tries again
	}
}

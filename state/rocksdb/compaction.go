// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import "strconv"

// Numbers of tables in level 0.
const (
	eagerTables   = 4 // trigger a compaction; the library's default
	patientTables = 8 // trigger one in a store that is rarely scanned
	// At maxNewTables, compaction has fallen behind and Load stops ingesting tables. RocksDB then slows ordinary
	// writes, but would ingest any number of tables.
	maxNewTables = 16
)

// rowsPerScan is the number of written rows per scan from which delaying compaction saves more than it costs.
const rowsPerScan = 32

// newTables returns the number of tables in level 0.
func (b *base) newTables() int {
	n, _ := strconv.Atoi(b.db.r.GetPropertyCF("rocksdb.num-files-at-level0", b.family)) // 0 if the property is unavailable
	return n
}

// paceCompaction is called before a table with the given number of rows is loaded. A compaction of level 0 rewrites the
// whole level below, so twice as many tables halve its cost per row. A lookup skips a table by its filter, but a scan
// reads a block of each.
func (b *base) paceCompaction(rows int) {
	patient := b.scans.Swap(0)*rowsPerScan < int64(rows)
	if patient == b.patient || b.newTables() < eagerTables-2 { // each change writes a file of options. A load may add the memtable too
		return
	}
	tables := eagerTables
	if patient {
		tables = patientTables
	}
	if b.db.r.SetOptionsCF(b.family, []string{"level0_file_num_compaction_trigger"}, []string{strconv.Itoa(tables)}) == nil {
		b.patient = patient // else the next load tries again
	}
}

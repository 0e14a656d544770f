// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// Thresholds for the number of overlapping tables in level 0.
const (
	// At lazyTables tables, Pebble starts a compaction, which rewrites the whole level below. The number can be high
	// because Bloom filters let lookups skip tables. If scans read many tables, Pebble compacts them earlier.
	lazyTables = 6
	// At maxNewTables, compaction has fallen behind, and Load stops ingesting tables. Pebble has no such limit itself:
	// it stalls only ordinary writes, at a slightly higher number.
	maxNewTables = 16
)

const (
	filterBits = 10       // per key
	indexBytes = 32 << 10 // size of an index block
	// plainBytes is the size up to which a DB is not compressed. In so small a DB, each compaction of level 0 rewrites
	// the last level, and would have to compress it again.
	plainBytes = 64 << 20
)

// setLevels sets the options of tables. Only the last level of a large DB is compressed: it has nine tenths of the rows,
// and the other tables are soon rewritten.
func (d *db) setLevels(opts *pebble.Options) {
	opts.LBaseMaxBytes = plainBytes
	for i := range opts.Levels {
		level, last := &opts.Levels[i], i == len(opts.Levels)-1
		level.FilterPolicy, level.IndexBlockSize = bloom.FilterPolicy(filterBits), indexBytes
		level.Compression = func() *sstable.CompressionProfile {
			if last && d.large.Load() {
				return sstable.SnappyCompression
			}
			return sstable.NoCompression
		}
	}
}

// measure records whether the DB exceeds plainBytes, and returns how many tables overlap in level 0. Once large, a DB
// counts as large until it is closed, even if compression shrinks it.
func (d *db) measure() (newTables int) {
	m := d.p.Metrics()
	if m.Total().TablesSize > plainBytes {
		d.large.Store(true)
	}
	return int(m.Levels[0].Sublevels)
}

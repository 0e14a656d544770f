// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"errors"
	"io"
	"os"

	"github.com/linxGnu/grocksdb"

	"github.com/millrace/millrace/internal/statestore"
)

// plainFirstBytes is the size up to which even a store's first table is written uncompressed: see writeTable.
const plainFirstBytes = 16 << 20

// writeTable writes the rows of a bulk load to a table file.
//
// A table that is no larger than a memtable is usually written in plain form: uncompressed, with an unpartitioned
// filter and index. That is faster to write and to search. It suits level 0, where the cache pins the filter and index
// of such a table, and a compaction soon rewrites it. The first table of a store goes to the last level instead, and
// may stay there for long. So it is plain only up to plainFirstBytes.
func (b *base) writeTable(w *statestore.Writes, h statestore.Header) error {
	opts := b.db.shared.opts
	if w.Bytes() <= b.db.shared.memtable && (w.Bytes() <= plainFirstBytes || b.About() > 0) {
		opts = b.db.shared.plain
	}
	path := b.db.loadFile(b.family.ID())
	tw := grocksdb.NewSSTFileWriter(b.db.shared.env, opts)
	defer tw.Destroy()
	if err := tw.Open(path); err != nil {
		return err
	}
	if err := tw.Put([]byte{headerKey}, h.Append(nil)); err != nil {
		return err
	}
	var key []byte
	for c := range w.All() {
		var err error
		if key = appendKey(key[:0], kindOf(c), c.Key); c.Delete {
			err = tw.Delete(key)
		} else {
			err = tw.Put(key, c.Value)
		}
		if err != nil {
			return err
		}
	}
	if err := tw.Finish(); err != nil {
		return err
	}
	return readThrough(path)
}

// plainOptions returns the options of a plain table.
func plainOptions() *grocksdb.Options {
	table := grocksdb.NewDefaultBlockBasedTableOptions()
	defer table.Destroy()
	table.SetFormatVersion(formatVersion)
	table.SetFilterPolicy(grocksdb.NewBloomFilterFull(filterBits))
	table.SetNoBlockCache(true)
	opts := grocksdb.NewDefaultOptions()
	opts.SetBlockBasedTableFactory(table)
	opts.SetCompression(grocksdb.NoCompression)
	return opts
}

// readThrough brings a file back into the page cache, from which RocksDB's writer drops it. Lookups would otherwise read it
// from the disk block by block.
func readThrough(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, f)
	return errors.Join(err, f.Close())
}

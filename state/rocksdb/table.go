// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"errors"
	"os"

	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/rocksdb/internal/sst"
)

// plainFirstBytes is the size up to which the first table of a base is a plain one too.
const plainFirstBytes = 16 << 20

// writeTable writes the file of a load.
//
// The first table of a base goes to the last level, and may stay there for long. Later ones go to level 0, which every lookup
// passes, and are soon compacted. The cache never drops filter and index of a table there that is no larger than a memtable.
// So such a table is a plain one: not compressed, with both in one piece, which is faster to write and to search.
func (b *base) writeTable(w *state.Writes, h state.Header) error {
	format := sst.Format{Compressed: true, PieceBytes: partitionBytes}
	if w.Bytes() <= b.db.shared.memtable && (w.Bytes() <= plainFirstBytes || b.About() > 0) {
		format = sst.Format{}
	}
	f, err := os.Create(b.db.loadFile(b.family.ID()))
	if err != nil {
		return err
	}
	tw := sst.NewWriter(f, 1+w.Len(), format)
	tw.Put([]byte{headerKey}, h.Append(nil))
	var key []byte
	for c := range w.All() {
		if key = appendKey(key[:0], dataKey, c.Key); c.Delete {
			tw.Delete(key)
		} else {
			tw.Put(key, c.Value)
		}
	}
	return errors.Join(tw.Finish(), f.Sync(), f.Close())
}

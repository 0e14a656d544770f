// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"errors"
	"io"
	"os"

	"github.com/linxGnu/grocksdb"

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
	path := b.db.loadFile(b.family.ID())
	if w.Bytes() <= b.db.shared.memtable && (w.Bytes() <= plainFirstBytes || b.About() > 0) {
		return writePlain(path, w, h)
	}
	return b.db.shared.writeCompressed(path, w, h)
}

func writePlain(path string, w *state.Writes, h state.Header) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	tw := sst.NewWriter(f, 1+w.Len())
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

func (s *shared) writeCompressed(path string, w *state.Writes, h state.Header) error {
	tw := grocksdb.NewSSTFileWriter(s.env, s.opts)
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
		key = appendKey(key[:0], dataKey, c.Key)
		if c.Delete {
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

// readThrough brings a file into the page cache, from which the library's writer removes it. Lookups would read it from the
// disk block by block.
func readThrough(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, f)
	return errors.Join(err, f.Close())
}

// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/linxGnu/grocksdb"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/storedir"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// base implements [statestore.BackingStore] for one store, in a column family of its own. The keys are:
//
//	0        the header
//	1 | key  an entry
//	2 | key  an entry of a secondary index
type base struct {
	db        *db
	family    *grocksdb.ColumnFamilyHandle
	unflushed atomic.Int64
	pending   atomic.Bool  // something was applied since the last Flush, even if only a header
	scans     atomic.Int64 // iterators opened since the last bulk load
	lazy      bool         // see paceCompaction
	spare     spare
}

const (
	headerKey = 0
	dataKey   = 1
	indexKey  = 2
)

// kindOf returns the byte that precedes the key of a write.
func kindOf(c statestore.Write) byte {
	if c.Index {
		return indexKey
	}
	return dataKey
}

// ingestBytes is the size from which Load writes its rows to a new table file, which the DB then ingests.
const ingestBytes = 512 << 10

// lookupKeys limits the keys per call into RocksDB. Each key pins its block in memory during the call.
const lookupKeys = 64

func appendKey(dst []byte, kind byte, key []byte) []byte {
	return append(append(dst, kind), key...)
}

// keys holds buffers for the keys of readers.
var keys = sync.Pool{New: func() any { return new([]byte) }}

// AppendGet implements [statestore.BackingStore].
func (b *base) AppendGet(dst, key []byte) ([]byte, bool, error) {
	if !b.db.gate.Enter() {
		return dst, false, statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	return b.get(dst, dataKey, key)
}

func (b *base) get(dst []byte, kind byte, key []byte) ([]byte, bool, error) {
	buf := keys.Get().(*[]byte)
	defer keys.Put(buf)
	*buf = appendKey((*buf)[:0], kind, key)
	value, err := b.db.r.GetPinnedCF(b.db.shared.read, b.family, *buf)
	if err != nil {
		return dst, false, fmt.Errorf("rocksdb get: %w", classify(err))
	}
	if !value.Exists() {
		return dst, false, nil
	}
	dst = append(dst, value.Data()...)
	value.Destroy()
	return dst, true, nil
}

// About implements [statestore.Counted].
func (b *base) About() int64 {
	if !b.db.gate.Enter() {
		return 0
	}
	defer b.db.gate.Leave()
	n, _ := b.db.r.GetIntPropertyCF("rocksdb.estimate-num-keys", b.family) // 0 if the property is unavailable
	return int64(n)
}

// MultiGet implements [statestore.BackingStore].
func (b *base) MultiGet(keys [][]byte, each func(i int, value []byte, ok bool)) error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	sorted := slices.IsSortedFunc(keys, bytes.Compare)
	read := b.db.shared.readOf(len(keys))
	l := lookups.Get().(*lookup)
	defer lookups.Put(l)
	for from := 0; from < len(keys); from += lookupKeys {
		part := keys[from:min(from+lookupKeys, len(keys))]
		if err := l.read(b, read, part, sorted, func(i int, value []byte, ok bool) { each(from+i, value, ok) }); err != nil {
			return fmt.Errorf("rocksdb multi-get: %w", classify(err))
		}
	}
	return nil
}

// Apply implements [statestore.BackingStore].
func (b *base) Apply(w *statestore.Writes, h statestore.Header) error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	defer b.spare.writing()()
	return b.apply(w, h)
}

func (b *base) apply(w *statestore.Writes, h statestore.Header) error {
	list := newBatch(b.family.ID())
	for c := range w.All() {
		switch list.space = kindOf(c); {
		case c.Range:
			list.deleteRange(c.Key, c.Value)
		case c.Delete:
			list.delete(c.Key)
		default:
			list.put(c.Key, c.Value)
		}
	}
	list.header(h.Append(nil))
	native := list.native()
	list.release()
	defer native.Destroy()
	if err := b.db.r.Write(b.db.shared.write, native); err != nil {
		return fmt.Errorf("rocksdb apply: %w", classify(err))
	}
	b.unflushed.Add(w.Bytes())
	b.pending.Store(true)
	if int64(b.db.shared.buffers.MemoryUsage()) <= b.db.shared.maxBuffers {
		return nil
	}
	// The memtables exceed their limit, because flushes are slower than the incoming writes. So flush, and wait for it.
	// RocksDB's own write stall would wait forever if idle DBs held the memory.
	return b.flush()
}

// Load implements [statestore.BackingStore]. A large load is written as one table file, together with the header. The
// DB ingests that file atomically and durably. If compaction has fallen behind, Load makes ordinary writes instead.
func (b *base) Load(w *statestore.Writes, h statestore.Header) error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	defer b.spare.writing()()
	if w.Ranges() {
		return fmt.Errorf("rocksdb bulk load with a range deletion: %w", errors.ErrUnsupported)
	}
	if w.Bytes() < ingestBytes || b.newTables() >= maxNewTables {
		return b.apply(w, h)
	}
	b.paceCompaction(w.Len())
	if err := b.writeTable(w, h); err != nil {
		return fmt.Errorf("rocksdb load: %w", classify(err))
	}
	if err := b.db.r.IngestExternalFileCF(b.family, []string{b.db.loadFile(b.family.ID())}, b.db.shared.ingest); err != nil {
		return fmt.Errorf("rocksdb load: %w", classify(err))
	}
	return nil
}

// Header implements [statestore.BackingStore].
func (b *base) Header() (statestore.Header, bool, error) {
	if !b.db.gate.Enter() {
		return statestore.Header{}, false, statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	return storedir.Header(b.get(nil, headerKey, nil))
}

// Flush implements [statestore.BackingStore].
func (b *base) Flush() error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	defer b.spare.writing()() // drops the idle iterator, which would pin the memtable
	return b.flush()
}

func (b *base) flush() error {
	size := b.unflushed.Load()
	if err := b.db.r.FlushCF(b.family, b.db.shared.flush); err != nil {
		return fmt.Errorf("rocksdb flush: %w", classify(err))
	}
	b.unflushed.Add(-size)
	b.pending.Store(false)
	return nil
}

// Unflushed implements [statestore.BackingStore].
func (b *base) Unflushed() int64 { return b.unflushed.Load() }

// Checkpoint implements [statestore.BackingStore].
func (b *base) Checkpoint(dir string) error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	c, err := b.db.r.NewCheckpoint()
	if err != nil {
		return fmt.Errorf("rocksdb checkpoint: %w", classify(err))
	}
	defer c.Destroy()
	if err := c.CreateCheckpoint(dir, 0); err != nil { // 0: flush first
		return fmt.Errorf("rocksdb checkpoint: %w", classify(err))
	}
	if err := markCheckpoint(dir); err != nil {
		return fmt.Errorf("rocksdb checkpoint: %w", err)
	}
	return nil
}

// markCheckpoint writes the backend's kind file into the directory of a checkpoint.
func markCheckpoint(dir string) error {
	f, err := os.Create(filepath.Join(dir, storedir.KindFile))
	if err != nil {
		return err
	}
	_, err = f.Write(storedir.Kind(kind))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(dir)
}

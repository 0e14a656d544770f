// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/storedir"
)

// base implements [statestore.BackingStore] for one store. Its keys begin with the store's number: see [db].
type base struct {
	db        *db
	number    uint32
	numbered  atomic.Bool // the mapping from the store's name to number is durable
	unflushed atomic.Int64
}

const (
	headerKey = 0
	dataKey   = 1
	indexKey  = 2
	prefixLen = 5
)

// ingestBytes is the size from which Load writes its rows to a new table file, which the DB then ingests.
const ingestBytes = 512 << 10

func (b *base) appendKey(dst []byte, kind byte, key []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, b.number)
	return append(append(dst, kind), key...)
}

// kindOf returns the byte that precedes the key of a write.
func kindOf(c statestore.Write) byte {
	if c.Index {
		return indexKey
	}
	return dataKey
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
	*buf = b.appendKey((*buf)[:0], kind, key)
	value, closer, err := b.db.p.Get(*buf)
	if errors.Is(err, pebble.ErrNotFound) {
		return dst, false, nil
	}
	if err != nil {
		return dst, false, fmt.Errorf("pebble get: %w", classify(err))
	}
	dst = append(dst, value...)
	if err := closer.Close(); err != nil {
		return dst, false, fmt.Errorf("pebble get: %w", classify(err))
	}
	return dst, true, nil
}

// MultiGet implements [statestore.BackingStore].
func (b *base) MultiGet(keys [][]byte, each func(i int, value []byte, ok bool)) error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	it, err := b.db.p.NewIter(nil) // with ascending keys, one iterator reuses its index block, and often its data block
	if err != nil {
		return fmt.Errorf("pebble multi-get: %w", classify(err))
	}
	var buf []byte
	for i, key := range keys {
		var value []byte
		buf = b.appendKey(buf[:0], dataKey, key)
		ok := it.SeekPrefixGE(buf) // the prefix is the whole key
		if err = it.Error(); ok {
			value, err = it.ValueAndErr()
		}
		if err != nil {
			break
		}
		each(i, value, ok)
	}
	if err := cmp.Or(err, it.Close()); err != nil {
		return fmt.Errorf("pebble multi-get: %w", classify(err))
	}
	return nil
}

// About implements [statestore.Counted]. It counts only the tables on disk, not the memtables.
func (b *base) About() int64 {
	if !b.db.gate.Enter() {
		return 0
	}
	defer b.db.gate.Leave()
	levels, err := b.db.p.SSTables(pebble.WithProperties(), pebble.WithKeyRangeFilter(b.appendKey(nil, dataKey, nil), b.appendKey(nil, indexKey+1, nil)))
	if err != nil {
		return 0
	}
	n := int64(0)
	for _, tables := range levels {
		for _, t := range tables {
			n += int64(t.Properties.NumEntries) - 2*int64(t.Properties.NumDeletions)
		}
	}
	return max(0, n)
}

// Iterate implements [statestore.BackingStore].
func (b *base) Iterate(lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	return b.iterate(dataKey, lower, upper, o)
}

// IterateIndex implements [statestore.BackingStore].
func (b *base) IterateIndex(lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	return b.iterate(indexKey, lower, upper, o)
}

func (b *base) iterate(kind byte, lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	if !b.db.gate.Enter() {
		return nil, statestore.ErrClosed
	}
	opts := &pebble.IterOptions{}
	opts.LowerBound, opts.UpperBound = b.bounds(kind, lower, upper)
	it, err := b.db.p.NewIter(opts)
	if err != nil {
		b.db.gate.Leave()
		return nil, fmt.Errorf("pebble iterate: %w", classify(err))
	}
	return &iterator{base: b, kind: kind, it: it, order: o}, nil
}

// bounds returns the stored keys that bound the entries of [lower, upper).
func (b *base) bounds(kind byte, lower, upper []byte) (from, to []byte) {
	if upper == nil {
		return b.appendKey(nil, kind, lower), b.appendKey(nil, kind+1, nil)
	}
	return b.appendKey(nil, kind, lower), b.appendKey(nil, kind, upper)
}

// Apply implements [statestore.BackingStore].
func (b *base) Apply(w *statestore.Writes, h statestore.Header) error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	return b.apply(w, h)
}

func (b *base) apply(w *statestore.Writes, h statestore.Header) error {
	batch := b.db.p.NewBatchWithSize(int(w.Bytes()) + 16*w.Len() + 256)
	defer batch.Close()
	var key []byte
	for c := range w.All() {
		var err error
		key = b.appendKey(key[:0], kindOf(c), c.Key)
		switch {
		case c.Range:
			err = batch.DeleteRange(key, b.appendKey(nil, kindOf(c), c.Value), nil)
		case c.Delete:
			err = batch.Delete(key, nil)
		default:
			err = batch.Set(key, c.Value, nil)
		}
		if err != nil {
			return fmt.Errorf("pebble apply: %w", err)
		}
	}
	if err := batch.Set(b.appendKey(key[:0], headerKey, nil), h.Append(nil), nil); err != nil {
		return fmt.Errorf("pebble apply: %w", err)
	}
	if err := b.db.p.Apply(batch, pebble.NoSync); err != nil {
		return fmt.Errorf("pebble apply: %w", err)
	}
	b.unflushed.Add(w.Bytes())
	return nil
}

// Load implements [statestore.BackingStore]. A large load becomes one table, including the header, which is ingested
// atomically.
func (b *base) Load(w *statestore.Writes, h statestore.Header) error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	if w.Ranges() {
		return fmt.Errorf("pebble bulk load with a range deletion: %w", errors.ErrUnsupported)
	}
	if w.Bytes() < ingestBytes || b.db.measure() >= maxNewTables {
		return b.apply(w, h)
	}
	if !b.numbered.Load() {
		if err := b.db.flush(); err != nil {
			return fmt.Errorf("pebble load: %w", err)
		}
	}
	if err := b.writeTable(w, h); err != nil {
		return fmt.Errorf("pebble load: %w", err)
	}
	if err := b.db.p.Ingest(context.Background(), []string{b.db.loadFile(b.number)}); err != nil {
		return fmt.Errorf("pebble load: %w", classify(err))
	}
	b.unflushed.Add(w.Bytes()) // the table may wait in memory behind older writes
	return nil
}

func (b *base) writeTable(w *statestore.Writes, h statestore.Header) (err error) {
	f, err := b.db.fs.Create(b.db.loadFile(b.number), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	// Use the options of level 0. With the options of the last level, the table's deletions would have no effect.
	opts := b.db.opts.MakeWriterOptions(0, b.db.p.TableFormat())
	tw := sstable.NewWriter(objstorageprovider.NewFileWritable(buffered(f)), opts)
	defer func() { err = errors.Join(err, tw.Close()) }()
	key := b.appendKey(nil, headerKey, nil)
	if err := tw.Set(key, h.Append(nil)); err != nil {
		return err
	}
	for c := range w.All() {
		key = b.appendKey(key[:0], kindOf(c), c.Key)
		if c.Delete {
			err = tw.Delete(key)
		} else {
			err = tw.Set(key, c.Value)
		}
		if err != nil {
			return err
		}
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

// Flush implements [statestore.BackingStore]. It makes all stores of the task durable.
func (b *base) Flush() error {
	if !b.db.gate.Enter() {
		return statestore.ErrClosed
	}
	defer b.db.gate.Leave()
	if err := b.db.flush(); err != nil {
		return fmt.Errorf("pebble flush: %w", err)
	}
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
	if err := b.db.flush(); err != nil {
		return fmt.Errorf("pebble checkpoint: %w", err)
	}
	if err := b.db.p.Checkpoint(dir); err != nil {
		return fmt.Errorf("pebble checkpoint: %w", classify(err))
	}
	if err := b.db.markCheckpoint(dir); err != nil {
		return fmt.Errorf("pebble checkpoint: %w", err)
	}
	return nil
}

// iterator walks over the entries of one store.
type iterator struct {
	base  *base
	kind  byte
	it    *pebble.Iterator // nil after Close
	order statestore.Order
	begun bool
	value []byte
	err   error
}

func (i *iterator) Next() bool {
	if i.it == nil || i.err != nil || !i.move() {
		return false
	}
	i.value, i.err = i.it.ValueAndErr()
	return i.err == nil
}

func (i *iterator) move() bool {
	begun := i.begun
	i.begun = true
	switch {
	case begun && i.order == statestore.Backward:
		return i.it.Prev()
	case begun:
		return i.it.Next()
	case i.order == statestore.Backward:
		return i.it.Last()
	default:
		return i.it.First()
	}
}

func (i *iterator) Narrow(lower, upper []byte) {
	i.it.SetBounds(i.base.bounds(i.kind, lower, upper))
	i.begun = false
}

func (i *iterator) Key() []byte   { return i.it.Key()[prefixLen:] }
func (i *iterator) Value() []byte { return i.value }

func (i *iterator) Err() error {
	err := i.err
	if err == nil && i.it != nil {
		err = i.it.Error()
	}
	if err != nil {
		return fmt.Errorf("pebble iterate: %w", classify(err))
	}
	return nil
}

func (i *iterator) Close() error {
	if i.it == nil {
		return nil
	}
	err := i.it.Close()
	i.it = nil
	i.base.db.gate.Leave()
	if err != nil {
		return fmt.Errorf("pebble iterate: %w", classify(err))
	}
	return nil
}

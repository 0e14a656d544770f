// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore/gate"
	"github.com/millrace/millrace/internal/statestore/memdb"
)

// Memory returns a backend whose backing stores are sorted copy-on-write tables in memory. Reads and iterators use a
// snapshot, and never block. The stores of a DB are lost when it is closed, and are restored from the changelog when it
// is opened again.
func Memory() Backend { return &memory{open: map[string]*memoryDB{}} }

type memory struct {
	mu   sync.Mutex
	open map[string]*memoryDB // by path
	shut bool
}

func (m *memory) String() string { return "memory" }
func (m *memory) Dir() string    { return "" }

func (m *memory) Open(path string) (DB, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.shut {
		return nil, fmt.Errorf("open %s: %w", path, ErrClosed)
	}
	if m.open[path] != nil {
		return nil, fmt.Errorf("open %s: %w", path, ErrLocked)
	}
	m.open[path] = &memoryDB{m: m, path: path, bases: map[string]*memoryBase{}}
	return m.open[path], nil
}

func (m *memory) SetAside(string, string) error { return nil }

func (m *memory) Close() error {
	m.mu.Lock()
	m.shut = true
	open := maps.Clone(m.open)
	m.mu.Unlock()
	for _, db := range open {
		_ = db.Close() // never fails
	}
	return nil
}

type memoryDB struct {
	m     *memory
	path  string
	gate  gate.Gate
	bases map[string]*memoryBase
}

func (db *memoryDB) Base(name string) (BackingStore, error) {
	if !db.gate.Enter() {
		return nil, fmt.Errorf("store %s: %w", name, ErrClosed)
	}
	defer db.gate.Leave()
	b := db.bases[name]
	if b == nil {
		b = &memoryBase{gate: &db.gate}
		b.now.Store(emptyMemory())
		db.bases[name] = b
	}
	return b, nil
}

func (db *memoryDB) Close() error {
	if !db.gate.Close() {
		return nil
	}
	for _, b := range db.bases {
		b.now.Store(emptyMemory())
	}
	db.m.mu.Lock()
	defer db.m.mu.Unlock()
	delete(db.m.open, db.path)
	return nil
}

// memoryState is an immutable snapshot of a memoryBase.
type memoryState struct {
	table, index *memdb.Table
	header       *Header
}

func emptyMemory() *memoryState { return &memoryState{table: &memdb.Table{}, index: &memdb.Table{}} }

// About implements [Counted]: it is exact.
func (b *memoryBase) About() int64 {
	now := b.now.Load()
	return int64(now.table.Len() + now.index.Len())
}

type memoryBase struct {
	gate *gate.Gate
	now  atomic.Pointer[memoryState]
	size atomic.Int64 // bytes applied since Flush
}

// enter returns the current state, and keeps the DB from closing until the caller calls b.gate.Leave.
func (b *memoryBase) enter() (*memoryState, error) {
	if !b.gate.Enter() {
		return nil, ErrClosed
	}
	return b.now.Load(), nil
}

func (b *memoryBase) AppendGet(dst, key []byte) ([]byte, bool, error) {
	now, err := b.enter()
	if err != nil {
		return dst, false, err
	}
	defer b.gate.Leave()
	v, ok := now.table.Get(key)
	return append(dst, v...), ok, nil
}

func (b *memoryBase) MultiGet(keys [][]byte, each func(i int, value []byte, ok bool)) error {
	now, err := b.enter()
	if err != nil {
		return err
	}
	defer b.gate.Leave()
	for i, key := range keys {
		v, ok := now.table.Get(key)
		each(i, v, ok)
	}
	return nil
}

func (b *memoryBase) Iterate(lower, upper []byte, o Order) (Iterator, error) {
	return b.iterate(false, lower, upper, o)
}

func (b *memoryBase) IterateIndex(lower, upper []byte, o Order) (Iterator, error) {
	return b.iterate(true, lower, upper, o)
}

func (b *memoryBase) iterate(index bool, lower, upper []byte, o Order) (Iterator, error) {
	now, err := b.enter()
	if err != nil {
		return nil, err
	}
	defer b.gate.Leave() // the table is immutable, so the iterator stays valid after Close
	t := now.table
	if index {
		t = now.index
	}
	return &memoryIterator{scan: t.Scan(), order: o, lower: bytes.Clone(lower), upper: bytes.Clone(upper)}, nil
}

func (b *memoryBase) Apply(w *Writes, h Header) error {
	now, err := b.enter()
	if err != nil {
		return err
	}
	defer b.gate.Leave()
	rows, index := memoryEdit{now.table, make([]memdb.Change, 0, w.Len())}, memoryEdit{table: now.index}
	for c := range w.All() {
		if c.Index {
			index.add(c)
		} else {
			rows.add(c)
		}
	}
	b.now.Store(&memoryState{rows.table.With(rows.changes), index.table.With(index.changes), &h})
	b.size.Add(w.Bytes())
	return nil
}

// A memoryEdit is a table with the changes that are still to be applied to it.
type memoryEdit struct {
	table   *memdb.Table
	changes []memdb.Change
}

func (e *memoryEdit) add(c Write) {
	if c.Range {
		e.table, e.changes = e.table.With(e.changes).Without(c.Key, c.Value), e.changes[:0]
	} else {
		e.changes = append(e.changes, memdb.Change{Key: c.Key, Value: c.Value, Delete: c.Delete})
	}
}

func (b *memoryBase) Load(w *Writes, h Header) error {
	if w.Ranges() {
		return errRange
	}
	return b.Apply(w, h)
}

var errRange = fmt.Errorf("bulk load with a range deletion: %w", errors.ErrUnsupported)

func (b *memoryBase) Header() (Header, bool, error) {
	now, err := b.enter()
	if err != nil {
		return Header{}, false, err
	}
	defer b.gate.Leave()
	if now.header == nil {
		return Header{}, false, nil
	}
	return *now.header, true, nil
}

func (b *memoryBase) Flush() error {
	if _, err := b.enter(); err != nil {
		return err
	}
	defer b.gate.Leave()
	b.size.Store(0)
	return nil
}

func (b *memoryBase) Unflushed() int64 { return b.size.Load() }

func (b *memoryBase) Checkpoint(string) error {
	return fmt.Errorf("checkpoint of a store in memory: %w", errors.ErrUnsupported)
}

// memoryIterator walks over one table.
type memoryIterator struct {
	scan         memdb.Scan
	order        Order
	lower, upper []byte
	begun        bool
	ended        bool
}

func (i *memoryIterator) Next() bool {
	if i.ended {
		return false
	}
	i.move()
	switch {
	case !i.scan.At():
		i.ended = true
	case i.order == Backward:
		i.ended = bytes.Compare(i.scan.Key(), i.lower) < 0
	default:
		i.ended = i.upper != nil && bytes.Compare(i.scan.Key(), i.upper) >= 0
	}
	return !i.ended
}

func (i *memoryIterator) move() {
	begun := i.begun
	i.begun = true
	switch {
	case begun && i.order == Backward:
		i.scan.Prev()
	case begun:
		i.scan.Next()
	case i.order == Forward:
		i.scan.Seek(i.lower)
	case i.upper == nil:
		i.scan.Last()
	default:
		i.scan.Seek(i.upper)
		i.scan.Prev()
	}
}

func (i *memoryIterator) Narrow(lower, upper []byte) {
	i.lower, i.upper, i.begun, i.ended = bytes.Clone(lower), bytes.Clone(upper), false, false
}

func (i *memoryIterator) Key() []byte   { return i.scan.Key() }
func (i *memoryIterator) Value() []byte { return i.scan.Value() }
func (i *memoryIterator) Err() error    { return nil }

func (i *memoryIterator) Close() error {
	i.ended = true
	return nil
}

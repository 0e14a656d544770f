// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore/indexkey"
)

// An indexedBase is the backing store of a key-value store with indexes. It adds the changes of index entries to each
// write of rows, in the same atomic batch. So commits, restores and standbys all keep the indexes up to date, and no
// crash separates an index from its rows. The key of an entry is
//
//	name of the index | 0 | index key | key of the row
//
// and its value is empty.
type indexedBase struct {
	BackingStore
	indexes []*Index // sorted by name, and so in the order of their entries
	values  *Codec

	mu sync.Mutex // held for each write, because the builder writes too (index_build.go)
	// obsolete names the indexes whose stored entries must be deleted before the next write.
	obsolete []string
	// state describes the stored entries. It is replaced with mu held, and never modified.
	state atomic.Pointer[indexState]
	// writes counts the writes of rows that have begun.
	writes atomic.Int64

	stopBuilder context.CancelFunc
	builder     sync.WaitGroup
}

// openIndexed adds indexes to a backing store, and starts to build those that it lacks. The last argument identifies the
// encodings of the rows.
func openIndexed(base BackingStore, indexes []*Index, values *Codec, serdes string) *indexedBase {
	b := &indexedBase{BackingStore: base, values: values, stopBuilder: func() {}}
	b.indexes = slices.SortedFunc(slices.Values(indexes), func(x, y *Index) int { return cmp.Compare(x.Name, y.Name) })
	state, err := b.readState(serdes)
	if err != nil {
		state = &indexState{unreadable: fmt.Errorf("read the state of its indexes: %w", err)}
	}
	b.state.Store(state)
	if state.unfinished() >= 0 {
		var ctx context.Context
		ctx, b.stopBuilder = context.WithCancel(context.Background())
		b.builder.Go(func() { b.build(ctx) })
	}
	return b
}

// close stops the builder, and waits for it.
func (b *indexedBase) close() {
	b.stopBuilder()
	b.builder.Wait()
}

// Apply implements [BackingStore].
func (b *indexedBase) Apply(w *Writes, h Header) error { return b.writeRows(w, h) }

// Load implements [BackingStore].
func (b *indexedBase) Load(w *Writes, h Header) error { return b.writeRows(w, h) }

// Flush implements [BackingStore].
func (b *indexedBase) Flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.BackingStore.Flush()
}

// About implements [Counted]. It leaves out the index entries.
func (b *indexedBase) About() (n int64) {
	if base, ok := b.BackingStore.(Counted); ok {
		n = base.About()
	}
	for _, x := range b.state.Load().Indexes {
		n -= x.Entries
	}
	return max(n, 0)
}

// writeRows writes rows from write buffers, which are all that a key-value store writes, with their index entries.
func (b *indexedBase) writeRows(w *Writes, h Header) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	state, err := b.beginWrite()
	if err != nil {
		return err
	}
	b.writes.Add(1)
	rows := &w.merged
	old, err := b.storedKeys(rows)
	if err != nil {
		return err
	}
	all := *w
	for i, x := range b.indexes {
		changes, progress := newEntryChanges(x, len(rows.picks)), &state.Indexes[i]
		for n, p := range rows.picks {
			was, is := old[i].at(uint32(n)), rows.indexKey(p, i)
			if key := rows.buffers[p.buffer].key(int(p.at)); !bytes.Equal(was, is) && progress.covers(key) {
				changes.add(was, key, true)
				changes.add(is, key, false)
			}
		}
		progress.count(changes)
		all.addEntries(changes)
	}
	return b.endWrite(&all, state, h)
}

// storedKeys returns the index keys that the backing store has for the rows that are about to be written.
func (b *indexedBase) storedKeys(rows *merged) (rowKeys, error) {
	last, err := b.lastKey()
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	var positions []int
	for n, p := range rows.picks {
		if key := rows.buffers[p.buffer].key(int(p.at)); !p.fresh && last != nil && bytes.Compare(key, last) <= 0 {
			keys, positions = append(keys, key), append(positions, n)
		}
	}
	old, value := newRowKeys(len(b.indexes), len(rows.picks)), b.values.New()
	skipTo := func(n int) {
		for old[0].len() < n {
			old.addNone()
		}
	}
	var bad error
	err = b.MultiGet(keys, func(i int, body []byte, ok bool) {
		if ok && bad == nil {
			skipTo(positions[i])
			bad = b.decode(value, keys[i], body)
			old.add(b.indexes, value)
		}
	})
	skipTo(len(rows.picks))
	return old, cmp.Or(err, bad)
}

// lastKey returns the greatest key of the stored rows, or nil if there are none.
func (b *indexedBase) lastKey() (key []byte, err error) {
	it, err := b.Iterate(nil, nil, Backward)
	if err != nil {
		return nil, err
	}
	if it.Next() {
		key = append([]byte{}, it.Key()...)
	}
	return key, errors.Join(it.Err(), it.Close())
}

// decode reads a stored timestamp and value into *value, which may then point into body.
func (b *indexedBase) decode(value any, key, body []byte) error {
	err := ErrDamaged
	if len(body) >= stampLen {
		err = b.values.serde.Decode(value, body[stampLen:])
	}
	if err != nil {
		return fmt.Errorf("index the row %.100q: %w", key, err)
	}
	return nil
}

// keyOf implements [KeyValueCore.IndexKey].
func (b *indexedBase) keyOf(x *Index, rowKey, encoded []byte) ([]byte, error) {
	value := b.values.New()
	if err := b.values.decode(value, encoded); err != nil {
		return nil, valueError(err)
	}
	key, panicked := x.key(nil, value)
	if panicked != nil {
		return nil, fmt.Errorf("%w: the function of %q panics for the row %.100q: %v", ErrIndexFunction, x.Name, rowKey, panicked)
	}
	return key, nil
}

// deriveKeys gives a buffer of restored records its index keys.
func (b *indexedBase) deriveKeys(l *WriteBuffer) error {
	l.indexKeys = newRowKeys(len(b.indexes), l.Len())
	value := b.values.New()
	for i := range l.Len() {
		body, ok := l.body(i)
		if !ok {
			l.indexKeys.addNone()
			continue
		}
		if err := b.decode(value, l.key(i), body); err != nil {
			return err
		}
		l.indexKeys.add(b.indexes, value)
	}
	return nil
}

// entryPrefix returns the bytes with which all entries of an index begin.
func entryPrefix(name string) []byte { return append([]byte(name), 0) }

// entryChanges are the changes of one index's entries in one write.
type entryChanges struct {
	prefix  []byte
	keys    byteList
	deleted []bool
	// The puts minus the deletions: of all entries, and of those with the index key [indexkey.Failed].
	added, failed int64
}

func newEntryChanges(x *Index, expected int) *entryChanges {
	return &entryChanges{prefix: entryPrefix(x.Name), keys: byteList{ends: make([]int, 0, expected)}}
}

// add puts or deletes the entry of a row. It does nothing if indexKey is empty.
func (c *entryChanges) add(indexKey, rowKey []byte, deleted bool) {
	if len(indexKey) == 0 {
		return
	}
	data := grow(c.keys.data, len(c.prefix)+len(indexKey)+len(rowKey))
	c.keys.data = append(append(append(data, c.prefix...), indexKey...), rowKey...)
	c.keys.end()
	c.deleted = append(c.deleted, deleted)
	n := int64(1)
	if deleted {
		n = -1
	}
	if c.added += n; indexKey[0] == indexkey.Failed {
		c.failed += n
	}
}

// each yields the changes in key order, and reports whether it has yielded all.
func (c *entryChanges) each(yield func(Write) bool) bool {
	for _, i := range c.keys.sorted() {
		if !yield(Write{Key: c.keys.at(i), Delete: c.deleted[i], Index: true}) {
			return false
		}
	}
	return true
}

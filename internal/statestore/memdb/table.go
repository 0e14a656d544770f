// SPDX-License-Identifier: Apache-2.0

// Package memdb implements the sorted table of the in-memory backend.
package memdb

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/internal/sys/keysort"
)

// A Table is an immutable ordered map from keys to values. The zero value is empty. A change makes a new table that
// shares all unchanged blocks. A block holds a few KiB of keys and values, without pointers. So a lookup has few CPU
// cache misses, the garbage collector has few objects to scan, and a sorted batch of changes copies each block once.
type Table struct {
	blocks []blockRef // in order of their first keys; none is empty
	same   int        // length of the common prefix of all keys
}

// A blockRef is a block with the head of its first key: the eight bytes after the table's common prefix.
type blockRef struct {
	head  uint64
	block *block
}

// A block holds entries in key order.
type block struct {
	same int        // length of the common prefix of its keys
	recs []blockRec // in key order
	data []byte     // of each entry: key | value
}

// A blockRec locates an entry in the data of its block.
type blockRec struct {
	head uint64 // eight bytes of the key, after block.same
	off  uint32
	klen uint32
}

// A block has at least minBlock bytes, unless it is the last one, and at most maxBlock, unless it
// holds a single entry.
const (
	goodBlock = 4 << 10
	minBlock  = goodBlock / 4
	maxBlock  = 2 * goodBlock
)

func (b *block) key(i int) []byte {
	r := &b.recs[i]
	return b.data[r.off : r.off+r.klen : r.off+r.klen]
}

func (b *block) value(i int) []byte {
	end := b.end(i)
	return b.data[b.recs[i].off+b.recs[i].klen : end : end]
}

// end returns the end of an entry in data.
func (b *block) end(i int) uint32 {
	if i+1 < len(b.recs) {
		return b.recs[i+1].off
	}
	return uint32(len(b.data))
}

// search returns the position of the first entry whose key is not less than the given key, and whether the two are
// equal. It begins at the given position.
func (b *block) search(key []byte, from int) (int, bool) {
	prefix := b.key(0)[:b.same]
	if c := bytes.Compare(key[:min(len(key), b.same)], prefix); c < 0 {
		return from, false
	} else if c > 0 {
		return len(b.recs), false
	}
	h := keysort.Head(key[b.same:])
	lo, hi := from, len(b.recs)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if r := &b.recs[mid]; r.head < h || r.head == h && bytes.Compare(b.key(mid), key) < 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(b.recs) && b.recs[lo].head == h && bytes.Equal(b.key(lo), key)
}

// seek returns the index of the block that has key, or where it would be inserted: the last block whose
// first key is not greater, or the first block.
func (t *Table) seek(key []byte) int {
	if len(t.blocks) == 0 {
		return 0
	}
	if c := bytes.Compare(key[:min(len(key), t.same)], t.blocks[0].block.key(0)[:t.same]); c < 0 {
		return 0
	} else if c > 0 {
		return len(t.blocks) - 1
	}
	h := keysort.Head(key[t.same:])
	lo, hi := 0, len(t.blocks) // to find the first block whose first key is greater
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if r := &t.blocks[mid]; r.head < h || r.head == h && bytes.Compare(r.block.key(0), key) <= 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return max(lo-1, 0)
}

// Get returns the value of key. The caller does not change it.
func (t *Table) Get(key []byte) ([]byte, bool) {
	if len(t.blocks) == 0 {
		return nil, false
	}
	b := t.blocks[t.seek(key)].block
	i, ok := b.search(key, 0)
	if !ok {
		return nil, false
	}
	return b.value(i), true
}

// Len returns the number of keys.
func (t *Table) Len() (n int) {
	for _, ref := range t.blocks {
		n += len(ref.block.recs)
	}
	return n
}

// A Change sets a key to a value, or deletes it.
type Change struct {
	Key, Value []byte
	Delete     bool
}

// With returns a new table with the changes applied. If a key has several changes, the last one wins.
func (t *Table) With(list []Change) *Table {
	if len(list) == 0 {
		return t
	}
	m := tableMaker{from: t, list: list, order: sortChanges(list)}
	m.next.blocks = make([]blockRef, 0, len(t.blocks)+8)
	for len(m.order) > 0 {
		at := t.seek(m.first())
		m.keep(at)
		m.mergeBlock()
		for len(m.data) > 0 && len(m.data) < minBlock && m.at < len(t.blocks) {
			m.mergeBlock()
		}
		m.cut()
	}
	m.keep(len(t.blocks))
	return m.done()
}

// Without returns the table without the keys of [lower, upper).
func (t *Table) Without(lower, upper []byte) *Table {
	if len(t.blocks) == 0 || bytes.Compare(lower, upper) >= 0 {
		return t
	}
	m := tableMaker{from: t}
	first, last := t.seek(lower), t.seek(upper)
	m.keep(first)
	from, _ := t.blocks[first].block.search(lower, 0)
	m.copy(t.blocks[first].block, 0, from)
	to, _ := t.blocks[last].block.search(upper, 0)
	m.copy(t.blocks[last].block, to, len(t.blocks[last].block.recs))
	m.cut()
	m.at = last + 1
	m.keep(len(t.blocks))
	return m.done()
}

// A tableMaker builds a table from an older one and changes.
type tableMaker struct {
	from  *Table
	at    int            // index of the old table's first block that is not done
	list  []Change       // changes
	order []keysort.Item // changes to do, in key order
	next  Table
	recs  []blockRec // entries for the next blocks, without heads
	data  []byte
}

// first returns the key of the next change.
func (m *tableMaker) first() []byte { return m.list[m.order[0].Index].Key }

// keep copies references to the unchanged blocks before the given index.
func (m *tableMaker) keep(to int) {
	m.next.blocks = append(m.next.blocks, m.from.blocks[m.at:max(to, m.at)]...)
	m.at = max(to, m.at)
}

// mergeBlock adds the entries of the next old block, merged with the changes that sort before the following block.
func (m *tableMaker) mergeBlock() {
	var b *block
	var bound []byte
	if m.at < len(m.from.blocks) {
		b = m.from.blocks[m.at].block
		m.at++
		if m.at < len(m.from.blocks) {
			bound = m.from.blocks[m.at].block.key(0)
		}
	}
	done := 0 // number of entries of b that are done
	for len(m.order) > 0 {
		c := &m.list[m.order[0].Index]
		if bound != nil && bytes.Compare(c.Key, bound) >= 0 {
			break
		}
		m.order = m.order[1:]
		if b != nil {
			at, found := b.search(c.Key, done)
			m.copy(b, done, at)
			if done = at; found {
				done++
			}
		}
		if !c.Delete {
			m.recs = append(m.recs, blockRec{off: uint32(len(m.data)), klen: uint32(len(c.Key))})
			m.data = append(append(m.data, c.Key...), c.Value...)
			m.bound()
		}
	}
	if b != nil {
		m.copy(b, done, len(b.recs))
	}
}

// copy adds the entries [from, to) of a block.
func (m *tableMaker) copy(b *block, from, to int) {
	if from >= to {
		return
	}
	begin := b.recs[from].off
	shift := uint32(len(m.data)) - begin
	m.data = append(m.data, b.data[begin:b.end(to-1)]...)
	for _, r := range b.recs[from:to] {
		m.recs = append(m.recs, blockRec{off: r.off + shift, klen: r.klen})
	}
	m.bound()
}

// bound calls cut early if a lot of data is pending, because offsets have 32 bits.
func (m *tableMaker) bound() {
	if len(m.data) >= 16*maxBlock {
		m.cut()
	}
}

// cut makes blocks of about equal size from the added entries.
func (m *tableMaker) cut() {
	pieces := 1
	if len(m.data) > maxBlock {
		pieces = len(m.data) / goodBlock
	}
	size := len(m.data) / pieces
	for from := 0; from < len(m.recs); {
		begin, to := m.recs[from].off, from+1
		for to < len(m.recs) && int(m.recs[to].off-begin) < size && int(m.end(to)-begin) <= maxBlock {
			to++
		}
		m.block(from, to)
		from = to
	}
	m.recs, m.data = m.recs[:0], m.data[:0]
}

// end returns the end of an entry in data.
func (m *tableMaker) end(i int) uint32 {
	if i+1 < len(m.recs) {
		return m.recs[i+1].off
	}
	return uint32(len(m.data))
}

// block makes a block of the entries [from, to).
func (m *tableMaker) block(from, to int) {
	begin, end := m.recs[from].off, m.end(to-1)
	b := &block{recs: slices.Clone(m.recs[from:to]), data: slices.Clone(m.data[begin:end])}
	for i := range b.recs {
		b.recs[i].off -= begin
	}
	b.same = keysort.Alike(b.key(0), b.key(len(b.recs)-1))
	for i := range b.recs {
		b.recs[i].head = keysort.Head(b.key(i)[b.same:])
	}
	m.next.blocks = append(m.next.blocks, blockRef{block: b})
}

// done returns the finished table.
func (m *tableMaker) done() *Table {
	t := &m.next
	if n := len(t.blocks); n > 0 {
		last := t.blocks[n-1].block
		t.same = keysort.Alike(t.blocks[0].block.key(0), last.key(len(last.recs)-1))
	}
	moved := t.same != m.from.same
	for i := range t.blocks {
		if r := &t.blocks[i]; moved || r.head == 0 {
			r.head = keysort.Head(r.block.key(0)[t.same:])
		}
	}
	return t
}

// sortChanges returns the list index of each key's last change, in key order. It merges the sorted runs that the list
// consists of, one per write buffer.
func sortChanges(list []Change) []keysort.Item {
	key := func(at uint32) []byte { return list[at].Key }
	return keysort.LastOfEach(keysort.Merge(keysort.Numbered(nil, len(list)), key), key)
}

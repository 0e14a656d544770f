// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/statestore/indexkey"
	"github.com/millrace/millrace/internal/sys/keysort"
)

// An Index is the definition of a secondary index of a key-value store. It orders the rows by an index key, which it
// derives from each value.
//
// An index is made of the same two parts as its store. Each write buffer has the index keys of its rows (this file), and
// the backing store has an entry for each of its rows (index_base.go). A scan merges them (index_scan.go).
type Index struct {
	Name string
	// Version distinguishes the functions that an index with this name has had.
	Version int
	Type    indexkey.Type
	// Append appends the index key of the value that its argument points to. It is safe for concurrent use.
	Append func(dst []byte, value any) []byte
}

// ID identifies the definition. Instances that have the same ID have the same index.
func (x *Index) ID() string {
	return fmt.Sprintf("%s (%s, version %d)", x.Name, x.Type.Name, x.Version)
}

// ErrIndexFunction means that the function of an index has panicked, or has changed without a new version.
var ErrIndexFunction = errors.New("the index can't be used")

// Mismatch returns the error for a row that the index lists under another key than its function returns.
func (x *Index) Mismatch(rowKey []byte) error {
	return fmt.Errorf("%w: %q has an entry that does not match the row %.100q: its function must depend only on the stored value, and needs a new version when it changes",
		ErrIndexFunction, x.Name, rowKey)
}

// key appends the index key of a value. If the function panics, the key is [indexkey.Failed]. So the row is still
// stored, and queries of the index fail for as long as the row exists.
func (x *Index) key(dst []byte, value any) (key []byte, panicked any) {
	defer func() {
		if panicked = recover(); panicked != nil {
			key = append(dst, indexkey.Failed)
		}
	}()
	return x.Append(dst, value), nil
}

// Indexes returns the store's indexes, sorted by name.
func (s *KeyValueCore) Indexes() []*Index {
	if s.indexed == nil {
		return nil
	}
	return s.indexed.indexes
}

// IndexKey returns the key that an index has for a row. If the function panics, the error wraps [ErrIndexFunction].
// IndexKey is safe for concurrent use.
func (s *KeyValueCore) IndexKey(x *Index, rowKey, value []byte) ([]byte, error) {
	return s.indexed.keyOf(x, rowKey, value)
}

// A byteList is a list of byte strings in one allocation.
type byteList struct {
	data []byte
	ends []int
}

func (l *byteList) len() int { return len(l.ends) }

// end adds the bytes that were appended to data since the last call, as one string.
func (l *byteList) end() { l.ends = append(l.ends, len(l.data)) }

func (l *byteList) at(i uint32) []byte {
	from := 0
	if i > 0 {
		from = l.ends[i-1]
	}
	return l.data[from:l.ends[i]:l.ends[i]]
}

// sorted returns the positions of the strings in ascending order. Equal strings keep their order.
func (l *byteList) sorted() []uint32 {
	scratch := keysort.NewScratch()
	defer scratch.Free()
	order := make([]uint32, l.len())
	for i, it := range keysort.Sort(keysort.Numbered(scratch.For(l.len()), l.len()), l.at) {
		order[i] = it.Index
	}
	return order
}

// indexKeys are the keys that one index has for a list of rows. A row without a value has an empty key.
type indexKeys struct {
	byteList
	order func() []uint32 // sorts at the first call, so that only stores that are queried pay for it
}

// rowKeys are the keys of a list of rows, for each index of a store.
type rowKeys []*indexKeys

func newRowKeys(indexes, rows int) rowKeys {
	all := make(rowKeys, indexes)
	for i := range all {
		k := &indexKeys{byteList: byteList{ends: make([]int, 0, rows)}}
		k.order, all[i] = sync.OnceValue(k.sorted), k
	}
	return all
}

// add adds the keys of the value that the last argument points to.
func (all rowKeys) add(indexes []*Index, value any) {
	for i, k := range all {
		k.data, _ = indexes[i].key(k.data, value)
		if k.end(); k.len() == sampledKeys {
			k.data = slices.Grow(k.data, len(k.data)*(cap(k.ends)-sampledKeys)/sampledKeys)
		}
	}
}

// sampledKeys is the number of keys from which the memory for all is estimated.
const sampledKeys = 64

// addNone adds a row without a value.
func (all rowKeys) addNone() {
	for _, k := range all {
		k.end()
	}
}

// pickedKeys returns the index keys of the merged records, or nil if the store has no index.
func (m *merged) pickedKeys() rowKeys {
	indexes := len(m.buffers[0].indexKeys)
	if indexes == 0 {
		return nil
	}
	all := newRowKeys(indexes, len(m.picks))
	for i, k := range all {
		size := 0
		for _, p := range m.picks {
			size += len(m.indexKey(p, i))
		}
		k.data = make([]byte, 0, size)
		for _, p := range m.picks {
			k.data = append(k.data, m.indexKey(p, i)...)
			k.end()
		}
	}
	return all
}

// indexKey returns the key that the index with the given position has for a picked record.
func (m *merged) indexKey(p pick, index int) []byte {
	return m.buffers[p.buffer].indexKeys[index].at(p.at)
}

// bytes returns the memory of the keys. It counts their order even before that is computed.
func (all rowKeys) bytes() (n int64) {
	for _, k := range all {
		n += int64(cap(k.data) + (8+4)*cap(k.ends))
	}
	return n
}

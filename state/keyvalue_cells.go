// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/millrace/millrace/state/internal/slab"
)

// Cells is the part of a [KeyValueStore] that reads and writes single keys. Most operators of the DSL need no more, and
// programs compile each method for each type of table.
type Cells[K, V any] struct {
	c    *KeyValueCore
	keys typedKeys[K]
}

// CellsOf returns the Cells of a key-value store with these types. It is for the packages of this module.
func CellsOf[K, V any](c Core) *Cells[K, V] {
	kv := KeyValueCoreOf(c)
	s := &Cells[K, V]{kv, keysOf[K](&kv.core)}
	if s.keys.serde == nil || serdeIn[V](&kv.values) == nil {
		panic(otherTypes(c))
	}
	return s
}

// Cell returns the cell of key. If key is not in the cache, its value is read from the layers and the
// base. Cell allocates nothing for a key in the cache. The cell is valid until the next call on the
// store.
func (s *Cells[K, V]) Cell(key K) (*Cell[V], error) {
	e, err := s.c.cellOf(s.keys.encode(key))
	return cellAt[V](e), err
}

// Set sets the key of c, which Cell returned, to v. If v is the null of its type, Set removes the key.
func (s *Cells[K, V]) Set(c *Cell[V], v V, timestamp int64) {
	c.Value = v
	s.c.set((*entry)(&c.cellHead), timestamp)
}

// Unset removes the key of c, which Cell returned. The changelog gets a tombstone with the timestamp,
// even if there was no value; but nothing if the first value was set after the last Seal.
func (s *Cells[K, V]) Unset(c *Cell[V], timestamp int64) { s.c.unset((*entry)(&c.cellHead), timestamp) }

// OldOf returns the value that the key of c had at the last Seal, when the open layer began. For an
// unchanged key that is the value of c. c stays valid.
func (s *Cells[K, V]) OldOf(c *Cell[V]) (v V, timestamp int64, ok bool, err error) {
	old, timestamp, ok, err := s.c.oldOf((*entry)(&c.cellHead))
	return *slab.As[V](old), timestamp, ok, err
}

// Get returns the value of key. ok is false if there is none.
func (s *Cells[K, V]) Get(key K) (v V, timestamp int64, ok bool, err error) {
	value, timestamp, ok, err := s.c.get(s.keys.encode(key))
	return *slab.As[V](value), timestamp, ok, err
}

// Put sets key to v without reading its old value.
func (s *Cells[K, V]) Put(key K, v V, timestamp int64) error {
	e, err := s.c.blind(s.keys.encode(key))
	if err == nil {
		cellAt[V](e).Value = v
		s.c.set(e, timestamp)
	}
	return err
}

// Delete removes key without reading its old value.
func (s *Cells[K, V]) Delete(key K, timestamp int64) error {
	return s.c.removeKey(s.c.seek(s.keys.encode(key)), timestamp, false)
}

// EachDirty calls fn for each key that the open layer has changed, in order of the first change, until
// fn fails. c is valid during the call. fn calls no method of the store except OldOf.
func (s *Cells[K, V]) EachDirty(fn func(key K, c *Cell[V]) error) error {
	return s.c.eachDirty(func(k []byte, e *entry) error {
		key, err := s.keys.decode(k)
		if err != nil {
			return s.c.failed(err)
		}
		return fn(key, cellAt[V](e))
	})
}

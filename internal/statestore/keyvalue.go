// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"reflect"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A KeyValueStore holds the latest value of each key, with its timestamp. Keys are equal if their
// encodings are. Values given to it are frozen: neither the caller
// nor readers may change what they refer to.
//
// It belongs to one worker, except for the view that Committed returns.
type KeyValueStore[K, V any] struct {
	c    *KeyValueCore
	keys typedKeys[K]
}

// OpenKeyValue makes the store called name on base, as [NewKeyValueCore] does.
func OpenKeyValue[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], base Base, opt Options) *KeyValueStore[K, V] {
	return Typed[*KeyValueStore[K, V]](NewKeyValueCore(name, CodecOf(keys), CodecOf(values), base, opt))
}

func (s *KeyValueStore[K, V]) core() Core { return s.c }

func (*KeyValueStore[K, V]) on(c Core) Store {
	kv := KeyValueCoreOf(c)
	if kv == nil || !kv.has(reflect.TypeFor[K](), reflect.TypeFor[V]()) {
		return nil
	}
	return &KeyValueStore[K, V]{kv, typedKeys[K]{c: &kv.core}}
}

// Name implements [Store].
func (s *KeyValueStore[K, V]) Name() string { return s.c.name }

// Cell returns the cell of key. If key is not in the cache, its value is read from the layers and the
// base. Cell allocates nothing for a key in the cache. The cell is valid until the next call on the
// store.
func (s *KeyValueStore[K, V]) Cell(key K) (*Cell[V], error) {
	e, err := s.c.cellOf(s.keys.encode(key))
	return cellAt[V](e), err
}

// Set sets the key of c, which Cell returned, to v. If v is the null of its type, Set removes the key.
func (s *KeyValueStore[K, V]) Set(c *Cell[V], v V, timestamp int64) {
	c.Value = v
	s.c.set((*entry)(&c.cellHead), timestamp)
}

// Unset removes the key of c, which Cell returned. The changelog gets a tombstone with the timestamp,
// even if there was no value; but nothing if the first value was set after the last Seal.
func (s *KeyValueStore[K, V]) Unset(c *Cell[V], timestamp int64) {
	s.c.unset((*entry)(&c.cellHead), timestamp)
}

// OldOf returns the value that the key of c had at the last Seal, when the open layer began. For an
// unchanged key that is the value of c. c stays valid.
func (s *KeyValueStore[K, V]) OldOf(c *Cell[V]) (v V, timestamp int64, ok bool, err error) {
	old, timestamp, ok, err := s.c.oldOf((*entry)(&c.cellHead))
	return *slab.As[V](old), timestamp, ok, err
}

// Get returns the value of key. ok is false if there is none.
func (s *KeyValueStore[K, V]) Get(key K) (v V, timestamp int64, ok bool, err error) {
	value, timestamp, ok, err := s.c.get(s.keys.encode(key))
	return *slab.As[V](value), timestamp, ok, err
}

// Put sets key to v without reading its old value.
func (s *KeyValueStore[K, V]) Put(key K, v V, timestamp int64) error {
	e, err := s.c.blind(s.keys.encode(key))
	if err == nil {
		cellAt[V](e).Value = v
		s.c.set(e, timestamp)
	}
	return err
}

// Delete removes key without reading its old value.
func (s *KeyValueStore[K, V]) Delete(key K, timestamp int64) error {
	return s.c.removeKey(s.c.seek(s.keys.encode(key)), timestamp, false)
}

// EachDirty calls fn for each key that the open layer has changed, in order of the first change, until
// fn fails. c is valid during the call. fn calls no method of the store except OldOf.
func (s *KeyValueStore[K, V]) EachDirty(fn func(key K, c *Cell[V]) error) error {
	return s.c.EachDirty(&s.keys.key, func(e *entry) error { return fn(s.keys.key, cellAt[V](e)) })
}

// ExpectChurn is a hint that keys come and go. A key that is removed then soon leaves the cache, unless it has come back before.
// EachDirty may skip keys that were both added and removed since the last commit. Call it before the first change.
func (s *KeyValueStore[K, V]) ExpectChurn() { s.c.ExpectChurn() }

// ExpectScans is a hint that the user may scan the store. If scans skip many deleted keys, the store then keeps its rows in a
// sorted tree: see [KeyValueStore.Range].
func (s *KeyValueStore[K, V]) ExpectScans() { s.c.waste.counts = true }

// CellAt is Cell for a key that the caller has encoded, with fewer calls than a serde that wraps another one takes.
func (s *KeyValueStore[K, V]) CellAt(encoded []byte) (*Cell[V], error) {
	e, err := s.c.cell(encoded)
	return cellAt[V](e), err
}

// NewCell is Cell for a key that has no value, as the caller knows: nothing is read.
func (s *KeyValueStore[K, V]) NewCell(key K) (*Cell[V], error) {
	if err := s.c.seek(s.keys.encode(key)); err != nil {
		return nil, err
	}
	e, err := s.c.cellUnread(0)
	return cellAt[V](e), err
}

// A Bookmark leads back to the cell of a key without a lookup. It may be kept for any time. The zero
// Bookmark leads nowhere.
type Bookmark struct {
	rotations uint64
	end       uint32 // index of the entry + 1
}

// Bookmark returns the bookmark of c, which Cell returned.
func (s *KeyValueStore[K, V]) Bookmark(c *Cell[V]) Bookmark {
	return Bookmark{s.c.rotations, c.index + 1}
}

// Bookmarked returns what Cell would return for the key of b, which is a bookmark of this store. It
// returns nil if the key may have left the cache since.
func (s *KeyValueStore[K, V]) Bookmarked(b Bookmark) *Cell[V] { return cellAt[V](s.c.bookmarked(b)) }

// Update is Set for a cell that has a value, after the caller has assigned to c.Value or to some of its fields. That
// saves copies of a large struct. The new value is not null, and no call on the store comes in between.
func (s *KeyValueStore[K, V]) Update(c *Cell[V], timestamp int64) {
	s.c.update((*entry)(&c.cellHead), timestamp)
}

// Drop is Unset for a key that will hardly be looked up again: the cache does not keep that it has no value.
func (s *KeyValueStore[K, V]) Drop(c *Cell[V], timestamp int64) {
	s.c.remove((*entry)(&c.cellHead), timestamp, true)
}

// SealedBytes returns the length of the encoded value of c, which Cell returned. It returns 0 if the value was set after the
// last Seal, or if its type holds no pointer.
func (s *KeyValueStore[K, V]) SealedBytes(c *Cell[V]) int {
	if !c.OK || c.state&cellDirty != 0 {
		return 0
	}
	return int(c.vlen)
}

// DropKey is Delete for a key that will hardly be looked up again: see [KeyValueStore.Drop].
func (s *KeyValueStore[K, V]) DropKey(key K, timestamp int64) error {
	return s.c.removeKey(s.c.seek(s.keys.encode(key)), timestamp, true)
}

// DeleteIfAny is Delete, but does nothing if the store knows without a read of the base that key has no value.
func (s *KeyValueStore[K, V]) DeleteIfAny(key K, timestamp int64) error {
	return s.c.removeIfAny(s.c.seek(s.keys.encode(key)), timestamp)
}

// Prefetch reads the keys that are not in the cache, in one call of the base.
func (s *KeyValueStore[K, V]) Prefetch(keys []K) error {
	var w wanted
	for _, key := range keys {
		if err := s.c.seek(s.keys.encode(key)); err != nil {
			return err
		}
		s.c.want(&w)
	}
	return s.c.fetch(&w)
}

// All scans the whole store; see Range.
func (s *KeyValueStore[K, V]) All(o Order) *Scan[K, V] { return s.scan(s.c.scan(0, bounds{}, o)) }

// Range scans the keys between from and to, both included. An absent bound leaves that end open.
// Numbers, times and strings are in their natural order, other keys in the order of their encodings. Where
// that is not the order of the keys, as in JSON and for most structs, bounds end the scan with [ErrUnordered]. Windowed keys compare
// by key, then window. Where one such key continues another with zero bytes and their rows are stored over 16,384 rows out of
// order, the scan ends with ErrUnordered before it skips a row; Prefix reads them in the stored order.
//
// The scan sees the store as it is
// at this call, not what is changed later, through the same store either. It must be closed unless it
// is read to its end: the base on disk cannot close before.
//
// A scan passes the keys that were removed between its bounds. Where that has cost much and the rows fit an eighth of the
// cache, a store with ExpectScans keeps them in order in memory, and scans read only those.
func (s *KeyValueStore[K, V]) Range(from, to opt.V[K], o Order) *Scan[K, V] {
	return s.scan(s.c.scan(0, s.keys.bounds(from, to), o))
}

// First is Range for at most n entries. Range begins by copying all keys between its bounds that have changed since the
// last commit, so a step that often reads the head of a long queue uses First.
func (s *KeyValueStore[K, V]) First(n int, from, to opt.V[K], o Order) *Scan[K, V] {
	if n < 1 {
		return s.scan(&rowScan{})
	}
	return s.scan(s.c.scan(n, s.keys.bounds(from, to), o))
}

// Prefix scans the keys whose encodings begin with prefix, in order of their encodings. See Range.
func (s *KeyValueStore[K, V]) Prefix(prefix []byte, o Order) *Scan[K, V] {
	return s.scan(s.c.openRange(prefixSpan(prefix), o))
}

func (s *KeyValueStore[K, V]) scan(rows *rowScan) *Scan[K, V] {
	return &Scan[K, V]{keyScan[K, V]{rows: rows, store: &s.c.core}}
}

// Committed returns the committed view. Any goroutine may call it.
func (s *KeyValueStore[K, V]) Committed() View[K, V] { return View[K, V]{s} }

// A View reads what is committed in a key-value store: the base and the committed layers. It takes no
// lock of the store, and any number of goroutines may use it beside the worker. After the base is
// closed its methods return [ErrClosed].
type View[K, V any] struct {
	s *KeyValueStore[K, V] // only fields that never change, and stack.view
}

// Get returns the value of key as of the last Commit. ok is false if there is none.
func (v View[K, V]) Get(key K) (value V, timestamp int64, ok bool, err error) {
	encoded, timestamp, ok, err := v.s.c.getCommitted(&key)
	if !ok {
		return value, 0, false, err
	}
	value, err = v.s.DecodeValue(encoded)
	return value, timestamp, err == nil, v.s.c.failed(err)
}

// All scans everything that is committed; see Range.
func (v View[K, V]) All(o Order) *Scan[K, V] { return v.s.scan(v.s.c.scanCommitted(bounds{}, o)) }

// Range is [KeyValueStore.Range] over what is committed: all of one commit, and nothing of the next.
func (v View[K, V]) Range(from, to opt.V[K], o Order) *Scan[K, V] {
	return v.s.scan(v.s.c.scanCommitted(v.s.keys.bounds(from, to), o))
}

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"reflect"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A KeyValueStore holds the latest value of each key, with its timestamp. Keys are equal if their encodings are.
// Neither the caller nor a reader may modify a value after it is stored. The changes since the last [Core.Seal], which
// begins a commit, are called the open buffer.
//
// The store belongs to one worker, except for the view that Committed returns.
type KeyValueStore[K, V any] struct {
	c    *KeyValueCore
	keys typedKeys[K]
}

// OpenKeyValue opens the store with the given name on base, as [NewKeyValueCore] does.
func OpenKeyValue[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], base BackingStore, opt Options) *KeyValueStore[K, V] {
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

// Cell returns the cell of key, which holds its value in the cache. On a cache miss, the value is read from the write
// buffers and the backing store. A hit allocates nothing. The cell is valid until the next call on the store.
func (s *KeyValueStore[K, V]) Cell(key K) (*Cell[V], error) {
	e, err := s.c.cellOf(s.keys.encode(key))
	return cellAt[V](e), err
}

// Set sets the key of c, which Cell returned, to v. If v is the null of its type, Set removes the key.
func (s *KeyValueStore[K, V]) Set(c *Cell[V], v V, timestamp int64) {
	c.Value = v
	s.c.set((*entry)(&c.cellHead), timestamp)
}

// Unset removes the key of c, which Cell returned. The changelog gets a tombstone with the timestamp, even if the key
// had no value. The exception is a key that was added after the last Seal, and so never reached the changelog.
func (s *KeyValueStore[K, V]) Unset(c *Cell[V], timestamp int64) {
	s.c.unset((*entry)(&c.cellHead), timestamp)
}

// OldOf returns the value that the key of c had at the last Seal, when the open buffer began. For an unchanged key that
// is the current value. The call does not invalidate c.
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
	e, err := s.c.cellForWrite(s.keys.encode(key))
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

// EachDirty calls fn for each key that the open buffer has changed, in order of the first change, until fn fails. The
// cell is valid only during that call, and fn must call no method of the store except OldOf.
func (s *KeyValueStore[K, V]) EachDirty(fn func(key K, c *Cell[V]) error) error {
	return s.c.EachDirty(&s.keys.key, func(e *entry) error { return fn(s.keys.key, cellAt[V](e)) })
}

// ExpectChurn is a hint that keys are short-lived, so the cache soon forgets a removed key. It still remembers keys
// that have come back after an earlier removal. EachDirty may then skip keys that were both added and removed since the
// last commit. Call ExpectChurn before the first change.
func (s *KeyValueStore[K, V]) ExpectChurn() { s.c.ExpectChurn() }

// ExpectScans says that the user may scan the store, and changes it only by Put and Delete while a scan is open. Scans
// then copy the open buffer in pages (core_snapshot.go). If they skip many deleted keys, the store keeps its rows in a
// sorted tree (core_live.go).
func (s *KeyValueStore[K, V]) ExpectScans() { s.c.expectsScans = true }

// CellAt is like Cell, for a key that the caller has encoded. For a composite key, that is faster than a serde that
// wraps another one.
func (s *KeyValueStore[K, V]) CellAt(encoded []byte) (*Cell[V], error) {
	e, err := s.c.cell(encoded)
	return cellAt[V](e), err
}

// NewCell is Cell for a key that the caller knows to have no value. It reads nothing.
func (s *KeyValueStore[K, V]) NewCell(key K) (*Cell[V], error) {
	if err := s.c.seek(s.keys.encode(key)); err != nil {
		return nil, err
	}
	e, err := s.c.cellUnread(0)
	return cellAt[V](e), err
}

// A Bookmark lets the store find the cell of a key again without a lookup. It may be kept for any time. The zero
// Bookmark finds nothing.
type Bookmark struct {
	rotations uint64
	end       uint32 // index of the cell + 1
}

// Bookmark returns the bookmark of c, which Cell returned.
func (s *KeyValueStore[K, V]) Bookmark(c *Cell[V]) Bookmark {
	return Bookmark{s.c.rotations, c.index + 1}
}

// Bookmarked returns the cell of the key of b, which must be a bookmark of this store. It returns nil if the key may
// have left the cache since.
func (s *KeyValueStore[K, V]) Bookmarked(b Bookmark) *Cell[V] { return cellAt[V](s.c.bookmarked(b)) }

// Update is Set for a cell that already has a value, after the caller has assigned to c.Value or its fields. That
// avoids copying a large struct. The new value must not be null, and no other call on the store may come in between.
func (s *KeyValueStore[K, V]) Update(c *Cell[V], timestamp int64) {
	s.c.update((*entry)(&c.cellHead), timestamp)
}

// Drop is Unset for a key that is unlikely to be looked up again: the cache does not remember its absence.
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

// DropKey is Delete for a key that is unlikely to be looked up again: see [KeyValueStore.Drop].
func (s *KeyValueStore[K, V]) DropKey(key K, timestamp int64) error {
	return s.c.removeKey(s.c.seek(s.keys.encode(key)), timestamp, true)
}

// DeleteIfAny is Delete, but does nothing if the store knows without a read of the backing store that key has no value.
func (s *KeyValueStore[K, V]) DeleteIfAny(key K, timestamp int64) error {
	return s.c.removeIfAny(s.c.seek(s.keys.encode(key)), timestamp)
}

// Prefetch reads the keys that are not in the cache, in one call of the backing store.
func (s *KeyValueStore[K, V]) Prefetch(keys []K) error {
	var w readBatch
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

// Range scans a snapshot of the keys between from and to, inclusive. An absent bound leaves that end open. The scan
// must be closed unless it is read to its end, or the DB cannot close. The comment of state.KeyValueStore.Range
// describes the order of keys and the cost.
func (s *KeyValueStore[K, V]) Range(from, to opt.V[K], o Order) *Scan[K, V] {
	return s.scan(s.c.scan(0, s.keys.bounds(from, to), o))
}

// First is Range for at most n entries. Without ExpectScans, Range begins by copying all keys between its bounds that
// have changed since the last commit, so an operator that often reads the head of a long queue uses First.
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

// Committed returns the committed view. It is safe for concurrent use.
func (s *KeyValueStore[K, V]) Committed() View[K, V] { return View[K, V]{s} }

// A View reads the committed data of a key-value store. It takes no lock, and is safe for concurrent use alongside the
// worker. After the DB is closed, its methods return [ErrClosed].
type View[K, V any] struct {
	s *KeyValueStore[K, V] // only its immutable fields and stack.view are read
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

// All scans all committed rows; see Range.
func (v View[K, V]) All(o Order) *Scan[K, V] { return v.s.scan(v.s.c.scanCommitted(bounds{}, o)) }

// Range is [KeyValueStore.Range] over a snapshot of exactly one commit.
func (v View[K, V]) Range(from, to opt.V[K], o Order) *Scan[K, V] {
	return v.s.scan(v.s.c.scanCommitted(v.s.keys.bounds(from, to), o))
}

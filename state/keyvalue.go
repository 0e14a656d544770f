// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"github.com/millrace/millrace/internal/keyorder"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/serde"
)

// KindKeyValue is the [Store.Kind] of a [KeyValueStore].
const KindKeyValue = "keyvalue"

// A KeyValueStore holds the latest value of each key, with its timestamp. Keys are equal if their
// encodings are. Values given to it are frozen: neither the caller
// nor readers may change what they refer to.
//
// It belongs to one worker, except for the view that Committed returns. It is a [Store].
type KeyValueStore[K, V any] struct {
	life[V]
	keys  serde.Serde[K]
	order func() keyorder.Encoding
	plain bool // a key is its own encoding
}

var _ Store = (*KeyValueStore[string, int64])(nil)

// OpenKeyValue makes the store called name on base. It reads nothing yet. The caller checks the header
// of the base to see whether its data are those of the store.
func OpenKeyValue[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], base Base, opt Options) *KeyValueStore[K, V] {
	s := &KeyValueStore[K, V]{keys: verbatim.Guarded(keys), order: orderOf(keys), plain: verbatim.Encodes(keys)}
	s.c.init(name, values, base, opt)
	s.c.allowPacking()
	return s
}

// Kind implements [Store].
func (s *KeyValueStore[K, V]) Kind() string { return KindKeyValue }

// Serdes implements [Store]: the names of the serdes of key and value.
func (s *KeyValueStore[K, V]) Serdes() string { return s.keys.Name + "," + s.c.values.Name }

// Cell returns the cell of key. If key is not in the cache, its value is read from the layers and the
// base. Cell allocates nothing for a key in the cache. The cell is valid until the next call on the
// store.
func (s *KeyValueStore[K, V]) Cell(key K) (*Cell[V], error) {
	if s.plain {
		return s.c.cell(verbatim.Bytes(&key))
	}
	if err := s.encodeKey(key); err != nil {
		return nil, err
	}
	return s.c.cell(s.c.keyBuf)
}

// CellAt is Cell for a key that the caller has encoded, with fewer calls than a serde that wraps another one takes. It is
// for the packages of this module.
func (s *KeyValueStore[K, V]) CellAt(encoded []byte) (*Cell[V], error) { return s.c.cell(encoded) }

// NewCell is Cell for a key that has no value, as the caller knows: nothing is read.
func (s *KeyValueStore[K, V]) NewCell(key K) (*Cell[V], error) {
	if err := s.encodeKey(key); err != nil {
		return nil, err
	}
	return s.c.cellUnread(0)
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
func (s *KeyValueStore[K, V]) Bookmarked(b Bookmark) *Cell[V] {
	if b.rotations != s.c.rotations || b.end == 0 || int(b.end) > s.c.young.n {
		return nil
	}
	if c := &s.c.young.at(b.end - 1).cell; c.state&cellLoaded != 0 {
		return c
	}
	return nil
}

// Set sets the key of c, which Cell returned, to v. If v is the null of its type, Set removes the key.
func (s *KeyValueStore[K, V]) Set(c *Cell[V], v V, timestamp int64) { s.c.set(c, v, timestamp) }

// Update is Set for a cell that has a value, after the caller has assigned to c.Value or to some of its fields. That
// saves copies of a large struct. The new value is not null, and no call on the store comes in between.
func (s *KeyValueStore[K, V]) Update(c *Cell[V], timestamp int64) { s.c.update(c, timestamp) }

// Unset removes the key of c, which Cell returned. The changelog gets a tombstone with the timestamp,
// even if there was no value; but nothing if the first value was set after the last Seal.
func (s *KeyValueStore[K, V]) Unset(c *Cell[V], timestamp int64) { s.c.unset(c, timestamp) }

// Drop is Unset for a key that will hardly be looked up again: the cache does not keep that it has no value.
func (s *KeyValueStore[K, V]) Drop(c *Cell[V], timestamp int64) {
	s.c.unset(c, timestamp)
	s.c.drop(c)
}

// Reserve asks for so many bytes in all for an index that the caller keeps beside the store. They count as part of
// the store's cache. If they are more than the store's share, it reserves nothing and returns false.
func (s *KeyValueStore[K, V]) Reserve(bytes int64) bool {
	ok := bytes <= s.c.share.beside(s.c.opt.CacheBytes)
	if v := &s.c.packedView; ok && v.rows != nil && bytes > s.c.share.room(s.c.opt.CacheBytes, 0)-v.bytes() {
		if ok = v.rows.early; ok {
			s.c.dropView()
		}
	}
	if s.c.reserved = 0; ok {
		s.c.reserved = bytes
	}
	return ok
}

// OldOf returns the value that the key of c had at the last Seal, when the open layer began. For an
// unchanged key that is the value of c. c stays valid.
func (s *KeyValueStore[K, V]) OldOf(c *Cell[V]) (v V, timestamp int64, ok bool, err error) {
	return s.c.oldOf(c)
}

// SealedBytes returns the length of the encoded value of c, which Cell returned. It returns 0 if the value was set after the
// last Seal, or if its type holds no pointer.
func (s *KeyValueStore[K, V]) SealedBytes(c *Cell[V]) int {
	if !c.OK || c.state&cellDirty != 0 {
		return 0
	}
	return int(s.c.young.at(c.index).vlen)
}

// Get returns the value of key. ok is false if there is none.
func (s *KeyValueStore[K, V]) Get(key K) (v V, timestamp int64, ok bool, err error) {
	if s.c.passesCache() {
		if err := s.encodeKey(key); err != nil {
			return v, 0, false, err
		}
		return s.c.peek()
	}
	c, err := s.Cell(key)
	if err != nil {
		return v, 0, false, err
	}
	return c.lend(), c.Timestamp, c.OK, nil
}

// Put sets key to v without reading its old value.
func (s *KeyValueStore[K, V]) Put(key K, v V, timestamp int64) error {
	c, err := s.blind(key)
	if err == nil {
		s.c.set(c, v, timestamp)
	}
	return err
}

// Delete removes key without reading its old value.
func (s *KeyValueStore[K, V]) Delete(key K, timestamp int64) error {
	c, err := s.blind(key)
	if err == nil {
		s.c.unset(c, timestamp)
	}
	return err
}

// DropKey is Delete for a key that will hardly be looked up again: see [KeyValueStore.Drop].
func (s *KeyValueStore[K, V]) DropKey(key K, timestamp int64) error {
	c, err := s.blind(key)
	if err == nil {
		s.Drop(c, timestamp)
	}
	return err
}

// DeleteIfAny is Delete, but does nothing if the store knows without a read of the base that key has no value.
func (s *KeyValueStore[K, V]) DeleteIfAny(key K, timestamp int64) error {
	if err := s.encodeKey(key); err != nil {
		return err
	}
	hash := s.c.hash(s.c.keyBuf)
	if s.c.onlyBaseKnows(hash) {
		return s.Delete(key, timestamp)
	}
	c, err := s.c.load(hash)
	if err == nil && c.OK {
		s.c.unset(c, timestamp)
	}
	return err
}

// Prefetch reads the keys that are not in the cache, in one call of the base.
func (s *KeyValueStore[K, V]) Prefetch(keys []K) error {
	var w wanted
	for _, key := range keys {
		if err := s.encodeKey(key); err != nil {
			return err
		}
		s.c.want(&w)
	}
	return s.c.fetch(&w)
}

// EachDirty calls fn for each key that the open layer has changed, in order of the first change, until
// fn fails. c is valid during the call. fn calls no method of the store except OldOf.
func (s *KeyValueStore[K, V]) EachDirty(fn func(key K, c *Cell[V]) error) error {
	return s.c.eachDirty(func(k []byte, c *Cell[V]) error {
		key, err := s.keys.Decode(k)
		if err != nil {
			return s.c.failed(fmt.Errorf("decode key: %w", err))
		}
		return fn(key, c)
	})
}

// encodeKey sets keyBuf.
func (s *KeyValueStore[K, V]) encodeKey(key K) error {
	if s.keys.IsNull == nil { // avoids the calls below
		if b, err := s.keys.Append(s.c.keyBuf[:0], key); err == nil {
			s.c.keyBuf = b
			return nil
		}
	}
	b, err := appendKey(s.c.keyBuf[:0], &s.keys, key)
	if err != nil {
		return s.c.failed(err)
	}
	s.c.keyBuf = b
	return nil
}

// blind returns the cell of key without reading layers or base.
func (s *KeyValueStore[K, V]) blind(key K) (*Cell[V], error) {
	if err := s.encodeKey(key); err != nil {
		return nil, err
	}
	return s.c.cellToSet()
}

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"cmp"
	"math"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/serde"
)

// KindKeyValue is the [Core.Kind] of a [KeyValueStore].
const KindKeyValue = "keyvalue"

// A KeyValueCore is the [Core] of a [KeyValueStore].
type KeyValueCore struct{ core }

var _ Readable = (*KeyValueCore)(nil)

// NewKeyValueCore opens the store with the given name on base. The caller must check the header of base, to verify
// that its data belong to this store.
func NewKeyValueCore(name string, keys, values Codec, base BackingStore, opt Options) *KeyValueCore {
	s := &KeyValueCore{}
	s.init(name, keys, values, base, opt)
	s.allowPacking()
	if len(opt.Indexes) > 0 {
		s.indexed = openIndexed(base, opt.Indexes, &s.values, s.Serdes())
		s.base = s.indexed
	}
	return s
}

// KeyValueCoreOf returns c, or the KeyValueCore that it embeds. It returns nil for a store of another kind.
func KeyValueCoreOf(c Core) *KeyValueCore {
	if s, ok := c.(interface{ keyValue() *KeyValueCore }); ok {
		return s.keyValue()
	}
	return nil
}

func (s *KeyValueCore) keyValue() *KeyValueCore { return s }

// Kind implements [Core].
func (s *KeyValueCore) Kind() string { return KindKeyValue }

// Serdes implements [Core]: the names of the serdes of key and value.
func (s *KeyValueCore) Serdes() string { return s.keys.name + "," + s.values.name }

// KeyOrder returns the order of the keys.
func (s *KeyValueCore) KeyOrder() keyorder.Encoding { return s.keyOrder() }

// Reserve reserves memory for an index that the caller keeps next to the store. The argument is the index's total size,
// which counts as part of the store's cache. If the index does not fit in the store's share of memory, Reserve reserves
// nothing and returns false.
func (s *KeyValueCore) Reserve(bytes int64) bool {
	ok := bytes <= s.share.Beside(s.opt.CacheBytes)
	if v := &s.packedView; ok && v.rows != nil && bytes > s.share.Room(s.opt.CacheBytes, 0)-v.bytes() {
		if ok = v.rows.early; ok {
			s.dropView()
		}
	}
	if s.reserved = 0; ok {
		s.reserved = bytes
	}
	return ok
}

// Several methods below take a key and an error, so that the results of [typedKeys.encode] can be passed directly. If
// that error is not nil, they return it.

func (s *KeyValueCore) cellOf(key []byte, err error) (*entry, error) {
	if err != nil {
		return nil, err
	}
	return s.cell(key)
}

// seek makes key the current key, s.keyBuf.
func (s *KeyValueCore) seek(key []byte, err error) error {
	s.keyBuf = append(s.keyBuf[:0], key...)
	return err
}

// get returns the value of a key, valid until the next call.
func (s *KeyValueCore) get(key []byte, err error) (v slab.Ref, timestamp int64, ok bool, _ error) {
	if err == nil && s.passesCache() {
		s.keyBuf = append(s.keyBuf[:0], key...)
		return s.peek()
	}
	e, err := s.cellOf(key, err)
	if err != nil {
		v, _, _, _ = s.noValue(nil)
		return v, 0, false, err
	}
	return e.lend(), e.Timestamp, e.OK, nil
}

// cellForWrite returns the entry of a key without reading write buffers or backing store.
func (s *KeyValueCore) cellForWrite(key []byte, err error) (*entry, error) {
	if err := s.seek(key, err); err != nil {
		return nil, err
	}
	return s.cellToSet()
}

// remove removes the key of an entry. With drop, the entry also leaves the cache.
func (s *KeyValueCore) remove(e *entry, timestamp int64, drop bool) {
	if s.unset(e, timestamp); drop {
		s.drop(e)
	}
}

// removeKey removes the key in s.keyBuf. The argument err is the result of seek.
func (s *KeyValueCore) removeKey(err error, timestamp int64, drop bool) error {
	if err != nil {
		return err
	}
	e, err := s.cellToSet()
	if err == nil {
		s.remove(e, timestamp, drop)
	}
	return err
}

// removeIfAny is removeKey, unless the store knows without a read of the backing store that the key has no value.
func (s *KeyValueCore) removeIfAny(err error, timestamp int64) error {
	hash := s.hash(s.keyBuf)
	if err != nil || s.needsRead(hash) {
		return s.removeKey(err, timestamp, false)
	}
	e, err := s.load(hash)
	if err == nil && e.OK {
		s.unset(e, timestamp)
	}
	return err
}

// bookmarked returns the entry that a bookmark leads to, or nil.
func (s *KeyValueCore) bookmarked(b Bookmark) *entry {
	if b.rotations != s.rotations || b.end == 0 || int(b.end) > s.young.n {
		return nil
	}
	if e := s.young.at(b.end - 1); e.state&cellLoaded != 0 {
		return e
	}
	return nil
}

// scan opens a scan of the rows between the bounds. It returns at most maxRows rows, or all if maxRows is 0.
func (s *KeyValueCore) scan(maxRows int, b bounds, o Order) *rowScan {
	sp, err := s.span(b, o)
	if err != nil {
		rows := &rowScan{name: s.name}
		rows.fail(err)
		return rows
	}
	if sp.maxRows = maxRows; maxRows > 0 && sp.sorter != nil {
		sp.maxRows = min(maxRows, math.MaxInt-keyorder.MaxHeld) + keyorder.MaxHeld
	}
	rows := s.openRange(sp, o)
	if rows.sortBy(sp.sorter, cmp.Or(maxRows, math.MaxInt)); sp.sorter != nil {
		sp.sorter.Rescan = rescan(func(sp span) *rowScan { return s.openScan(sp, o) })
	}
	return rows
}

// scanCommitted is scan for the committed view.
func (s *KeyValueCore) scanCommitted(b bounds, o Order) *rowScan {
	rows := s.openView(o, func(marks) (span, error) { return s.span(b, o) })
	if rows.sorted.Sorter != nil {
		rows.sorted.Rescan = rescan(func(sp span) *rowScan { return s.openView(o, func(marks) (span, error) { return sp, nil }) })
	}
	return rows
}

// span returns the span of the keys between bounds.
func (s *KeyValueCore) span(b bounds, o Order) (span, error) {
	if b.err != nil {
		return span{}, b.err
	}
	keys, err := s.keyOrder().Between(b.first, b.last)
	sp := keySpan(keys, s.keys.serde.Suffix, b.first, b.last)
	sp.sorter = s.keyOrder().Sorter(b.first, b.last, o == Backward)
	return sp, err
}

func prefixSpan(prefix []byte) span {
	return span{ranges: []keyRange{{bytes.Clone(prefix), successor(bytes.Clone(prefix))}}}
}

// getCommitted is [RawView.Get] for the key that p points to.
func (s *KeyValueCore) getCommitted(p any) (value []byte, timestamp int64, ok bool, _ error) {
	key, err := s.keys.serde.Encode(p)
	if err == nil && key == nil {
		err = serde.ErrNull
	}
	if err != nil {
		return nil, 0, false, encodingFailed(s.name, "encode key", err)
	}
	return s.Raw().Get(key)
}

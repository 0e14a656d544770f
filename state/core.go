// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"unsafe"

	"github.com/millrace/millrace/internal/invariant"
	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/internal/prefetch"
	"github.com/millrace/millrace/internal/remote"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/serde"
)

// Options are the limits of one store. The zero value of a field means the default in its comment.
type Options struct {
	// CacheBytes limits the memory of unchanged decoded entries. Default: the store's share of Budget,
	// or 16 MiB without one.
	CacheBytes int64
	// ApplyBytes limits the memory of committed layers, which are merged while they wait for the base.
	// Default 32 MiB, or less if Budget is short.
	ApplyBytes   int64
	RestoreBytes int64 // 16 MiB: changelog records are folded up to this size before a bulk load

	Budget *Budget // nil: no limit on the stores of the process together

	Schemas *remote.Uses // the application of the store, for serdes with a schema registry; set by processor.AddStore
}

func (o Options) withDefaults() Options {
	if o.CacheBytes == 0 && o.Budget == nil {
		o.CacheBytes = defaultCache
	}
	if o.ApplyBytes == 0 {
		o.ApplyBytes = 32 << 20
	}
	if o.RestoreBytes == 0 {
		o.RestoreBytes = 16 << 20
	}
	return o
}

// A core is a store without the type of its keys: it sees them as the bytes of the base. Each kind of
// store embeds a core through [life] and encodes the keys for it.
//
// keyBuf is an implicit argument: the methods that find, read or write an entry work on the key that
// the kind of store has put there. Only cell takes its key, and sets keyBuf only if the cache lacks that.
type core[V any] struct {
	stack
	values       serde.Serde[V]
	flat         bool        // V holds no pointer: all its memory is in the entry
	valueLen     func(V) int // memory of a value outside its entry, if that is cheap to compute; nil: known once Seal has encoded it
	typicalBytes uint32      // of the last sealed values, on average: the estimate for those that are not encoded yet
	layout       layout      // nil: keys are the same in the changelog and in the base
	clock        *clock      // nil: rows do not expire

	young, old  *generation[V]
	rotations   uint64            // times that young was replaced or swept
	dirty       []uint32          // entries of young that the open layer has changed, in order of their first change
	dirtyBytes  int64             // memory of these entries
	journal     journal[V]        // the open layer in place of these entries
	order       dirtyOrder        // of the entries or the journal, for scans
	shelf       *shelf[V]         // rows by key; nil if the store has none
	live        *liveRows[V]      // all rows in key order; nil unless scans of the layers have wasted much
	frozen      map[string][]byte // under -tags invariants: each value as encoded when it was set
	fold        *fold             // not nil during a restore
	following   *following        // not nil if that is a follower's
	reserved    int64             // see [KeyValueStore.Reserve]
	shared      int               // length of the common prefix of the keys at the last Seal
	churn       churn
	waste       scanWaste
	warmth      warmth
	warmValue   func(*V) // nil: values are not warmed
	keyBuf      []byte   // the current key, encoded
	valBuf      []byte   // the last value read
	shelfKeyBuf []byte   // see shelfKey
	shelfLimit  int64    // cacheBytes as of the last call of memory
}

// A layout converts keys between the base and the changelog.
type layout interface {
	// AppendChangelog appends the changelog's form of a key of the base to dst.
	AppendChangelog(dst, key []byte) ([]byte, error)
	// FromChangelog returns the base's form of a key of the changelog. It overwrites dst.
	FromChangelog(dst, key []byte) ([]byte, error)
}

// valuesOf is the serde of the values of a store.
type valuesOf[V any] = serde.Serde[V]

// init prepares the zero core for use.
func (s *core[V]) init(name string, values valuesOf[V], base Base, opt Options) {
	s.stack.init(name, base, opt.withDefaults())
	s.values = verbatim.Guarded(values)
	s.flat, s.valueLen, s.warmValue = pointers.None[V](), lengthOf[V](), prefetch.Behind[V]()
	s.young, s.old, s.typicalBytes = newGeneration[V](), newGeneration[V](), uint32(unsafe.Sizeof(*new(V)))
	if invariant.Enabled {
		s.frozen = map[string][]byte{}
	}
}

// cell returns the cell of key, which may be keyBuf. If it is not in the cache, its value is read from the
// layers and the base.
func (s *core[V]) cell(key []byte) (*Cell[V], error) {
	s.lookups++
	if w := &s.warmth; w.next < uint(len(w.found)) {
		index := w.found[w.next] - 1
		if w.next++; int64(index) < int64(s.young.n) {
			if e := s.young.at(index); e.cell.state&cellLoaded != 0 && (e.hasWords(key) || bytes.Equal(s.young.key(e), key)) {
				return &e.cell, nil
			}
		}
	}
	hash := s.hash(key)
	if e := s.young.find(hash, key); e != nil && e.cell.state&cellLoaded != 0 {
		return &e.cell, nil
	}
	s.keyBuf = append(s.keyBuf[:0], key...)
	return s.load(hash)
}

// cellIfAny is cell for keyBuf. If that has no value, it returns nil and leaves the cache as it is.
func (s *core[V]) cellIfAny() (*Cell[V], error) {
	hash := s.hash(s.keyBuf)
	for _, g := range [...]*generation[V]{s.young, s.old} {
		switch e := g.find(hash, s.keyBuf); {
		case e == nil || e.cell.state&cellLoaded == 0:
		case e.cell.OK:
			return &s.cached(hash).cell, nil
		default:
			return nil, nil
		}
	}
	if s.fold != nil {
		return nil, s.failed(ErrRestoring)
	}
	body, ok, err := s.lookup(s.valBuf[:0], s.uncachedLayers(), hash, s.keyBuf)
	if err != nil || !ok {
		return nil, s.failed(err)
	}
	s.valBuf = body
	return s.fill(hash, body, true)
}

// cellToSet is cell for keyBuf, if the caller sets the cell before it reads it. It repeats the first look of cell, so that
// no lookup pays for a call.
func (s *core[V]) cellToSet() (*Cell[V], error) {
	if w := &s.warmth; w.nextSet < uint(len(w.found)) {
		index := w.found[w.nextSet] - 1
		if w.nextSet++; int64(index) < int64(s.young.n) {
			if e := s.young.at(index); e.cell.state&cellLoaded != 0 && (e.hasWords(s.keyBuf) || bytes.Equal(s.young.key(e), s.keyBuf)) {
				return &e.cell, nil
			}
		}
	}
	return s.cellUnread(cellBlind)
}

// cellUnread returns the cell of keyBuf without reading layers or base. state is cellBlind if the caller sets
// the cell before it reads it, and 0 if the key has no value.
func (s *core[V]) cellUnread(state uint8) (*Cell[V], error) {
	hash := s.hash(s.keyBuf)
	s.warmth.lookedUp(hash)
	e := s.cached(hash)
	if e == nil {
		if s.fold != nil {
			return nil, s.failed(ErrRestoring)
		}
		e = s.ensureEntry(hash, stampLen)
		e.cell.state = cellLoaded | state
	}
	return &e.cell, nil
}

// wanted are keys that are read from the base in one call.
type wanted struct {
	keys   [][]byte
	hashes []uint64
}

// onlyBaseKnows reports whether a lookup of keyBuf would read the base, or be refused during a restore.
func (s *core[V]) onlyBaseKnows(hash uint64) bool {
	return s.cached(hash) == nil && (s.fold != nil || s.needsBase(hash, s.keyBuf))
}

// want adds keyBuf to w if only the base can have it.
func (s *core[V]) want(w *wanted) {
	hash := s.hash(s.keyBuf)
	if s.onlyBaseKnows(hash) { // fetch refuses during a restore
		w.keys = append(w.keys, append([]byte(nil), s.keyBuf...))
		w.hashes = append(w.hashes, hash)
	}
}

// fetch reads w into the cache.
func (s *core[V]) fetch(w *wanted) error {
	if len(w.keys) == 0 {
		return nil
	}
	if s.fold != nil {
		return s.failed(ErrRestoring)
	}
	var bad error
	err := s.base.MultiGet(w.keys, func(i int, body []byte, ok bool) {
		s.keyBuf = append(s.keyBuf[:0], w.keys[i]...)
		if s.cached(w.hashes[i]) == nil && bad == nil { // a key may be in w twice
			_, bad = s.fill(w.hashes[i], body, ok)
		}
	})
	if err == nil {
		err = bad
	}
	return s.failed(err)
}

// changed returns the number of keys that the open layer has changed.
func (s *core[V]) changed() int { return len(s.dirty) + s.journal.len() }

// eachDirty calls fn for each key that the open layer has changed, in order of the first change, until
// fn fails.
func (s *core[V]) eachDirty(fn func(key []byte, c *Cell[V]) error) error {
	s.spillJournal()
	for _, index := range s.dirty {
		e := s.young.at(index)
		if e.cell.state&cellFree != 0 {
			continue
		}
		e.cell.lend()
		timestamp := e.cell.Timestamp
		if !e.cell.OK {
			e.cell.Timestamp = e.removed // for the tombstone that fn sends on
		}
		err := fn(s.young.key(e), &e.cell)
		if e.cell.Timestamp = timestamp; err != nil {
			return err
		}
	}
	return nil
}

// set sets the key of c to v. If v is the null of its type, it removes the key.
func (s *core[V]) set(c *Cell[V], v V, timestamp int64) {
	if s.values.IsNull != nil && s.values.IsNull(v) {
		s.unset(c, timestamp)
		return
	}
	if s.clock == nil && !c.OK {
		if c.state&cellDropped != 0 {
			s.revive(c)
		}
		if c.state&(cellDirty|cellBlind) == 0 {
			c.state |= cellFresh
		}
	}
	c.Value, c.OK = v, true
	s.update(c, timestamp)
}

// update notes that c has got a new value, which is not null.
func (s *core[V]) update(c *Cell[V], timestamp int64) {
	c.Timestamp = timestamp
	c.state &^= cellLent | cellBlind | cellDropped
	if s.shelf != nil {
		s.updateShelf(c)
	} else if s.live != nil {
		s.updateLive(c)
	}
	if c.state&cellDirty == 0 {
		s.markDirty(c)
	}
	if s.valueLen != nil {
		s.setValueBytes(s.young.at(c.index), uint32(s.valueLen(c.Value)))
	}
	if invariant.Enabled {
		s.freeze(c)
	}
}

// unset removes the key of c.
func (s *core[V]) unset(c *Cell[V], timestamp int64) {
	var none V
	c.Value, c.Timestamp, c.OK = none, 0, false
	c.state &^= cellBlind
	if s.shelf != nil {
		s.updateShelf(c)
	} else if s.live != nil {
		s.updateLive(c)
	}
	if c.state&cellDirty == 0 {
		s.markDirty(c)
	}
	s.young.at(c.index).removed = timestamp
	if s.churn.expected && !c.returned {
		s.drop(c)
	}
	if invariant.Enabled {
		s.freeze(c)
	}
}

// cached returns the loaded entry of keyBuf, or nil if neither generation has it. An entry of the old
// generation moves to the young one.
func (s *core[V]) cached(hash uint64) *entry[V] {
	e := s.young.find(hash, s.keyBuf)
	if e != nil && e.cell.state&cellLoaded != 0 {
		return e
	}
	was := s.old.find(hash, s.keyBuf)
	if was == nil || was.cell.state&cellLoaded == 0 {
		return nil
	}
	cell := was.cell
	was.unload()
	if e == nil {
		e = s.add(hash, was.vlen)
	}
	cell.index = e.cell.index
	e.cell = cell
	return e
}

// load returns the cell of keyBuf if the young generation does not have it.
func (s *core[V]) load(hash uint64) (*Cell[V], error) {
	s.warmth.lookedUp(hash)
	if e := s.cached(hash); e != nil {
		return &e.cell, nil
	}
	if s.fold != nil {
		return nil, s.failed(ErrRestoring)
	}
	if s.shelf != nil {
		if c := s.cellFromShelf(hash); c != nil {
			return c, nil
		}
	}
	body, ok, err := s.lookup(s.valBuf[:0], s.uncachedLayers(), hash, s.keyBuf)
	if err != nil {
		return nil, s.failed(err)
	}
	s.valBuf = body
	return s.fill(hash, body, ok)
}

// fill makes the cell of keyBuf from body, which is a value as stored in a base.
func (s *core[V]) fill(hash uint64, body []byte, ok bool) (*Cell[V], error) {
	var v V
	var timestamp int64
	if ok {
		var err error
		if v, timestamp, err = decodeBody(s.values, body); err != nil {
			return nil, s.failed(err)
		}
	}
	e := s.ensureEntry(hash, len(body))
	c := &e.cell
	c.Value, c.Timestamp, c.OK, c.state = v, timestamp, ok, cellLoaded|cellLent // a serde may keep what it returns
	return c, nil
}

// ensureEntry returns the young entry of keyBuf, which it adds if there is none.
func (s *core[V]) ensureEntry(hash uint64, body int) *entry[V] {
	if e := s.young.find(hash, s.keyBuf); e != nil {
		return e
	}
	var vlen uint32
	if !s.flat && body > stampLen {
		vlen = uint32(body - stampLen)
	}
	return s.add(hash, vlen)
}

// markDirty adds c to the changes of the open layer.
func (s *core[V]) markDirty(c *Cell[V]) {
	e := s.young.at(c.index)
	if invariant.Enabled { // building the arguments allocates
		invariant.Check(&e.cell == c, "store %s: cell used after the store moved on", s.name)
	}
	if !s.flat && e.vlen == 0 && c.OK {
		s.young.bytes += int64(s.typicalBytes)
		e.vlen = s.typicalBytes
	}
	c.state |= cellDirty
	s.dirty = append(s.dirty, c.index)
	s.dirtyBytes += entryBytes(e)
}

// failed adds the store's name to an error.
func (s *core[V]) failed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("store %s: %w", s.name, err)
}

// decodeBody decodes an entry of a base: timestamp and value.
func decodeBody[V any](values serde.Serde[V], body []byte) (v V, timestamp int64, err error) {
	if len(body) < stampLen {
		return v, 0, fmt.Errorf("value of %d bytes: %w", len(body), ErrDamaged)
	}
	v, err = values.Decode(body[stampLen:])
	if err != nil {
		return v, 0, fmt.Errorf("decode value: %w", err)
	}
	return v, int64(binary.BigEndian.Uint64(body)), nil
}

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/internal/sys/pointers"
)

// Options are the limits and settings of one store.
type Options struct {
	// CacheBytes limits the memory of unchanged decoded entries. Default: the store's share of Budget,
	// or 16 MiB without one.
	CacheBytes int64
	// ApplyBytes limits the memory of committed write buffers, which wait in memory until they are written to the
	// backing store. Default: 32 MiB, or less if Budget has little memory left.
	ApplyBytes   int64
	RestoreBytes int64 // bytes of restored records that are collected for one bulk load; default: 16 MiB

	Budget *Budget // nil: no limit on the stores of the process together

	Indexes []*Index // the secondary indexes of a key-value store

	Schemas *schemabinding.Uses // the application, for serdes with a schema registry; set by processor.AddStore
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

// A core is the part that all kinds of store share. Each kind embeds a core and encodes the keys for it. A core has no
// type parameters: keys are bytes as in the backing store, and values are handled through package slab.
//
// Decoded values are kept in the entry cache, which has a young and an old [generation]. Names in the code also call an
// entry a cell. An entry that has changed since the last [Core.Seal] is dirty, and the dirty entries together are the
// open buffer. Seal encodes them into a write buffer. Some stores also have a key cache: see [keyRowCache].
//
// The type is large on purpose. A lookup or a write touches several caches and buffers, and each can evict from or
// invalidate the others. Each has its own type, and core has the methods that involve several of them.
//
// The field keyBuf is an implicit argument: the methods that find, read or write an entry use the key that the caller
// has put there. Only the method cell takes its key as a parameter, and it sets keyBuf only on a cache miss.
type core struct {
	stack
	keys, values Codec
	public       any // see [Bind]
	entries      entryType
	rowType      *slab.Type               // element type of a rowList; nil for a store whose rows have no time
	keyOrder     func() keyorder.Encoding // of the keys
	passed       slab.Ref                 // scratch: a value passed between the core and the typed store
	moving       slab.Ref                 // scratch: a value that is moving to the young generation
	flat         bool                     // a value holds no pointer: all its memory is in the entry
	typicalBytes uint32                   // average size of the last encoded values, as an estimate for new ones
	layout       layout                   // nil: keys are the same in the changelog and in the backing store
	clock        *clock                   // nil: rows do not expire

	young, old     *generation
	rotations      uint64            // how often young has been replaced or swept
	dirty          []uint32          // indexes of the dirty entries in young, in order of their first change
	dirtyBytes     int64             // memory of these entries
	journal        journal           // in a window store with duplicates, holds new rows in place of dirty entries
	order          dirtyOrder        // sorts the dirty entries or the journal for scans
	snapshots      []*snapshot       // of the open scans that have yet to copy dirty rows
	expectsScans   bool              // see [KeyValueStore.ExpectScans]
	keyCache       *keyRowCache      // nil if the store has no key cache
	live           *liveRows         // an in-memory copy of all rows, for fast scans (core_live.go); usually nil
	encodings      map[string][]byte // with -tags invariants: the encoding of each value when it was set
	fold           *fold             // collects changelog records during a restore; otherwise nil
	standby        *standbyState     // extra state during the restore of a standby; otherwise nil
	reserved       int64             // see [KeyValueCore.Reserve]
	shared         int               // length of the common prefix of the keys at the last Seal
	churn          churn
	waste          scanWaste
	prefetching    prefetchState
	prefetchValue  func(slab.Ref) // nil: values have nothing to prefetch
	keyBuf         []byte         // the current key, encoded
	keyScratch     []byte         // see EncodeKey
	valBuf         []byte         // the last value read
	keyCacheKeyBuf []byte         // see keyCacheKey
	keyCacheLimit  int64          // cached result of cacheBytes, refreshed by the method memory
}

// A layout converts keys between the backing store and the changelog.
type layout interface {
	// AppendChangelog converts a stored key to its changelog key, and appends that to dst.
	AppendChangelog(dst, key []byte) ([]byte, error)
	// FromChangelog converts a changelog key to its stored key. It overwrites dst.
	FromChangelog(dst, key []byte) ([]byte, error)
}

// init prepares the zero core for use.
func (s *core) init(name string, keys, values Codec, base BackingStore, opt Options) {
	s.stack.init(name, base, opt.withDefaults())
	s.keys, s.values, s.keyScratch, s.keyOrder = keys, values, []byte{}, sync.OnceValue(keys.order)
	s.entries, s.passed, s.moving = entryType{values.cells, values.slab}, values.slab.New(), values.slab.New()
	s.flat, s.prefetchValue, s.typicalBytes = pointers.None(values.Reflect()), slab.Behind(values.Reflect()), uint32(values.slab.Size())
	s.young, s.old, s.journal = s.entries.newGeneration(), s.entries.newGeneration(), s.newJournal()
	if invariant.Enabled {
		s.encodings = map[string][]byte{}
	}
}

// cell returns the entry of key, which may be keyBuf. If it is not in the cache, its value is read from the write
// buffers and the backing store.
func (s *core) cell(key []byte) (*entry, error) {
	s.lookups++
	if w := &s.prefetching; w.next < uint(len(w.found)) {
		index := w.found[w.next] - 1
		if w.next++; int64(index) < int64(s.young.n) {
			if e := s.young.at(index); e.state&cellLoaded != 0 && (e.hasWords(key) || bytes.Equal(s.young.key(e), key)) {
				return e, nil
			}
		}
	}
	hash := s.hash(key)
	if e := s.young.find(hash, key); e != nil && e.state&cellLoaded != 0 {
		return e, nil
	}
	s.keyBuf = append(s.keyBuf[:0], key...)
	return s.load(hash)
}

// cellIfAny returns the entry of keyBuf. If the key has no value, it returns nil and leaves the cache unchanged.
func (s *core) cellIfAny() (*entry, error) {
	hash := s.hash(s.keyBuf)
	for _, g := range [...]*generation{s.young, s.old} {
		switch e := g.find(hash, s.keyBuf); {
		case e == nil || e.state&cellLoaded == 0:
		case e.OK:
			return s.cached(hash), nil
		default:
			return nil, nil
		}
	}
	if s.fold != nil {
		return nil, s.failed(ErrRestoring)
	}
	body, ok, err := s.lookup(s.valBuf[:0], s.uncachedBuffers(), hash, s.keyBuf)
	if err != nil || !ok {
		return nil, s.failed(err)
	}
	s.valBuf = body
	return s.fill(hash, body, true)
}

// cellToSet returns the entry of keyBuf, for a caller that sets it without reading it. It duplicates the fast path of
// the method cell, to save a call.
func (s *core) cellToSet() (*entry, error) {
	if len(s.snapshots) > 0 {
		s.beforeChange(s.keyBuf)
	}
	if w := &s.prefetching; w.nextSet < uint(len(w.found)) {
		index := w.found[w.nextSet] - 1
		if w.nextSet++; int64(index) < int64(s.young.n) {
			if e := s.young.at(index); e.state&cellLoaded != 0 && (e.hasWords(s.keyBuf) || bytes.Equal(s.young.key(e), s.keyBuf)) {
				return e, nil
			}
		}
	}
	return s.cellUnread(cellBlind)
}

// cellUnread returns the entry of keyBuf without reading the write buffers or the backing store. Pass cellBlind if the
// caller will overwrite the entry, and 0 if the key is known to have no value.
func (s *core) cellUnread(state uint8) (*entry, error) {
	hash := s.hash(s.keyBuf)
	s.prefetching.lookedUp(hash)
	e := s.cached(hash)
	if e == nil {
		if s.fold != nil {
			return nil, s.failed(ErrRestoring)
		}
		e = s.ensureEntry(hash, stampLen)
		e.state = cellLoaded | state
	}
	return e, nil
}

// A readBatch collects keys to read from the backing store in one call.
type readBatch struct {
	keys   [][]byte
	hashes []uint64
}

// needsRead reports whether a lookup of keyBuf would read the backing store, or fail because of a restore.
func (s *core) needsRead(hash uint64) bool {
	return s.cached(hash) == nil && (s.fold != nil || s.needsBase(hash, s.keyBuf))
}

// want adds keyBuf to the batch, if only the backing store can have its value.
func (s *core) want(w *readBatch) {
	hash := s.hash(s.keyBuf)
	if s.needsRead(hash) { // fetch returns the error during a restore
		w.keys = append(w.keys, append([]byte(nil), s.keyBuf...))
		w.hashes = append(w.hashes, hash)
	}
}

// fetch reads the keys of the batch into the cache.
func (s *core) fetch(w *readBatch) error {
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

// changed returns the number of keys that the open buffer has changed.
func (s *core) changed() int { return len(s.dirty) + s.journal.len() }

// eachDirty calls fn for each key that the open buffer has changed, in order of the first change, until fn fails.
func (s *core) eachDirty(fn func(key []byte, e *entry) error) error {
	s.spillJournal()
	for _, index := range s.dirty {
		e := s.young.at(index)
		if e.state&cellFree != 0 {
			continue
		}
		e.lend()
		timestamp := e.Timestamp
		if !e.OK {
			e.Timestamp = e.removed // for the tombstone that fn forwards
		}
		err := fn(s.young.key(e), e)
		if e.Timestamp = timestamp; err != nil {
			return err
		}
	}
	return nil
}

// set records that the caller has put a new value into c. If that value is null, set removes the key.
func (s *core) set(c *entry, timestamp int64) {
	if s.values.isNull(c.value()) {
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
	c.OK = true
	s.update(c, timestamp)
}

// update records that c has a new value, which is not null.
func (s *core) update(c *entry, timestamp int64) {
	c.Timestamp = timestamp
	c.state &^= cellLent | cellBlind | cellDropped
	if s.keyCache != nil {
		s.updateKeyCache(c)
	} else if s.live != nil {
		s.updateLive(c)
	}
	if c.state&cellDirty == 0 {
		s.markDirty(c)
	}
	if s.values.length != nil {
		s.setValueBytes(c, uint32(s.values.length(c.value())))
	}
	if invariant.Enabled {
		s.recordEncoding(c)
	}
}

// unset removes the key of c.
func (s *core) unset(c *entry, timestamp int64) {
	s.values.slab.Clear(c.value())
	c.Timestamp, c.OK = 0, false
	c.state &^= cellBlind
	if s.keyCache != nil {
		s.updateKeyCache(c)
	} else if s.live != nil {
		s.updateLive(c)
	}
	if c.state&cellDirty == 0 {
		s.markDirty(c)
	}
	c.removed = timestamp
	if s.churn.expected && !c.returned {
		s.drop(c)
	}
	if invariant.Enabled {
		s.recordEncoding(c)
	}
}

// cached returns the loaded entry of keyBuf, or nil if neither generation has it. An entry of the old
// generation moves to the young one.
func (s *core) cached(hash uint64) *entry {
	e := s.young.find(hash, s.keyBuf)
	if e != nil && e.state&cellLoaded != 0 {
		return e
	}
	was := s.old.find(hash, s.keyBuf)
	if was == nil || was.state&cellLoaded == 0 {
		return nil
	}
	head := *was // copy the entry, because adding the new one may evict it
	s.values.slab.Copy(s.moving, was.value())
	s.old.unload(was)
	if e == nil {
		e = s.add(hash, head.vlen)
	}
	s.values.slab.Move(e.value(), s.moving)
	e.takeState(&head)
	return e
}

// load returns the cell of keyBuf if the young generation does not have it.
func (s *core) load(hash uint64) (*entry, error) {
	s.prefetching.lookedUp(hash)
	if e := s.cached(hash); e != nil {
		return e, nil
	}
	if s.fold != nil {
		return nil, s.failed(ErrRestoring)
	}
	if s.keyCache != nil {
		if c := s.cellFromKeyCache(hash); c != nil {
			return c, nil
		}
	}
	body, ok, err := s.lookup(s.valBuf[:0], s.uncachedBuffers(), hash, s.keyBuf)
	if err != nil {
		return nil, s.failed(err)
	}
	s.valBuf = body
	return s.fill(hash, body, ok)
}

// fill creates the entry of keyBuf from body, which is a stored timestamp and value.
func (s *core) fill(hash uint64, body []byte, ok bool) (*entry, error) {
	e, timestamp := s.ensureEntry(hash, len(body)), int64(0)
	if ok {
		var err error
		if timestamp, err = s.values.decodeBody(e.value(), body); err != nil {
			return nil, s.failed(err)
		}
	}
	e.Timestamp, e.OK, e.state = timestamp, ok, cellLoaded|cellLent // a serde may keep a reference to the value
	return e, nil
}

// ensureEntry returns the young entry of keyBuf, which it adds if there is none.
func (s *core) ensureEntry(hash uint64, body int) *entry {
	if e := s.young.find(hash, s.keyBuf); e != nil {
		return e
	}
	var vlen uint32
	if !s.flat && body > stampLen {
		vlen = uint32(body - stampLen)
	}
	return s.add(hash, vlen)
}

// markDirty adds c to the changes of the open buffer.
func (s *core) markDirty(c *entry) {
	if invariant.Enabled { // building the arguments allocates
		invariant.Check(s.young.at(c.index) == c, "store %s: cell used after the store moved on", s.name)
	}
	if !s.flat && c.vlen == 0 && c.OK {
		s.young.bytes += int64(s.typicalBytes)
		c.vlen = s.typicalBytes
	}
	c.state |= cellDirty
	s.dirty = append(s.dirty, c.index)
	s.dirtyBytes += s.entries.bytes(c)
}

// failed adds the store's name to an error.
func (s *core) failed(err error) error { return failedIn(s.name, err) }

func failedIn(store string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("store %s: %w", store, err)
}

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/internal/sys/keysort"
)

// This file has the steps of a commit. The cache entries that have changed since the last Seal are dirty, and together
// form the open buffer. Seal encodes them into an immutable write buffer, whose rows go to the changelog. Then either
// Commit confirms that buffer, or Discard drops it. If the store's rows expire, the buffer also carries the store's
// time metadata, called its [marks].

// Seal implements [Core].
func (s *core) Seal() (*WriteBuffer, error) {
	s.beforeChange(nil)
	if s.clock != nil && s.clock.err != nil {
		return nil, s.failed(fmt.Errorf("seal: %w", s.clock.err))
	}
	// A store without an observed time has no rows of its own, so the marks in the changelog need no update.
	marksChanged := s.clock != nil && s.clock.loaded && s.clock.now != s.clock.sealed && s.clock.now.observed != NoTime
	if s.changed() == 0 && !marksChanged {
		return nil, nil
	}
	l, gone, err := s.encodeOpen(marksChanged)
	if err != nil {
		return nil, s.failed(fmt.Errorf("seal: %w", err))
	}
	if s.keyCache == nil { // with a key cache (keycache.go), few lookups reach the buffers
		l.allowIndex(s.seed)
	}
	s.addSealed(l)
	s.noteTypical(l.recs[l.firstRow():])
	if s.keyCache != nil {
		s.young.reset() // the key cache has the rows
	} else {
		s.cachedBuffers++
		for _, index := range gone {
			if e := s.young.at(index); s.clock != nil {
				s.young.unload(e) // an expired row must be read again if Discard resets the observed time
			} else {
				e.state &^= cellDirty | cellFresh
			}
		}
	}
	s.forgetDirty()
	s.sweep()
	if s.clock != nil {
		s.clock.sealed = s.clock.now
	}
	s.memory()
	return l, nil
}

// encodeOpen encodes the open buffer. It also returns the dirty entries that it has left out.
func (s *core) encodeOpen(marksChanged bool) (l *WriteBuffer, gone []uint32, err error) {
	if s.journal.len() > 0 {
		l, err = s.sealJournal(marksChanged)
		return l, nil, err
	}
	scratch := keysort.NewScratch()
	defer scratch.Free()
	live, gone, size := s.changes(scratch.For(len(s.dirty)))
	l = s.newBuffer(len(live), make([]byte, 0, size), marksChanged)
	return l, gone, s.encodeAll(l, live)
}

// newBuffer returns a write buffer with capacity for the given number of rows. If the marks have changed, it appends
// them to data as the first record.
func (s *core) newBuffer(rows int, data []byte, marksChanged bool) *WriteBuffer {
	l := &WriteBuffer{recs: make([]bufferRec, 0, rows+1), data: data, layout: s.layout}
	if s.clock != nil {
		l.rows, l.floor = s.clock.rows, s.clock.floor
		s.encodeMarks(l, marksChanged)
	}
	if s.keyCache != nil || s.clock == nil { // only these stores track which keys are new
		l.fresh = make([]bool, len(l.recs), cap(l.recs))
	}
	if s.indexed != nil {
		l.indexKeys = newRowKeys(len(s.indexed.indexes), rows)
	}
	return l
}

// noteTypical records the average size of the values in recs, if there are any.
func (s *core) noteTypical(recs []bufferRec) {
	values, size := 0, 0
	for _, r := range recs {
		if r.vlen != tombstone {
			values, size = values+1, size+int(r.vlen)
		}
	}
	if values > 0 {
		s.typicalBytes = uint32((size + values - 1) / values)
	}
}

// encodeMarks sets the write buffer's marks, and writes them as its first record if they have changed.
func (s *core) encodeMarks(l *WriteBuffer, changed bool) {
	m := s.clock.now
	l.marks, l.keepFrom = m, s.clock.keepFrom(m.observed)
	if !changed {
		return
	}
	r := bufferRec{off: len(l.data), klen: uint32(len(marksKey)), vlen: marksLen}
	l.data = append(l.data, marksKey...)
	l.data = m.append(l.data)
	l.recs = append(l.recs, r)
}

// changes returns the dirty entries in two lists. The first has the entries to encode, in key order. The second has
// those to leave out, because they were added and removed, or have expired. The last result estimates the encoded size
// of the first list and the marks. The scratch slice must have capacity for twice the dirty entries.
//
// Each pass over the entries of a large table misses the CPU cache, so this pass also prepares the sort. From each key,
// it extracts the bytes that follow the common prefix of all keys. It assumes that this prefix is as long as at the
// last Seal.
func (s *core) changes(scratch []keysort.Item) (live []keysort.Item, gone []uint32, size int) {
	live, size = scratch, marksBytes
	var prefix []byte
	values := 0 // bytes
	for i, index := range s.dirty {
		if i%prefetchKeys == 0 {
			s.prefetchDirty(s.dirty[i:min(i+prefetchKeys, len(s.dirty))])
		}
		if next := i + prefetchKeys; next < len(s.dirty) {
			s.young.prefetch(s.dirty[next])
		}
		e := s.young.at(index)
		key := s.young.key(e)
		addedAndRemoved := !e.OK && e.state&cellFresh != 0
		if addedAndRemoved || s.clock != nil && s.clock.expired(key, s.clock.floor) {
			gone = append(gone, index)
			continue
		}
		if len(live) == 0 {
			prefix = key
		}
		prefix = prefix[:keysort.Alike(prefix, key)]
		live = append(live, keysort.Item{Head: keysort.HeadAt(key, min(s.shared, len(key))), Index: index, State: e.state})
		if size += len(key) + stampLen; e.OK {
			values += int(cmp.Or(e.vlen, s.typicalBytes))
		}
	}
	if size += values; s.values.length == nil {
		size += values / 16 // values may have grown since they were last encoded
	}
	key := func(index uint32) []byte { return s.young.key(s.young.at(index)) }
	if len(prefix) != s.shared {
		s.shared = len(prefix)
		keysort.SetHeads(live, key)
	}
	return keysort.SortHeaded(live, key), gone, size
}

// encodeAll appends the entries to the write buffer, and clears their dirty flags. After an error the entries are
// unchanged.
func (s *core) encodeAll(l *WriteBuffer, live []keysort.Item) error {
	done := false
	defer func() { // also if a serde panics
		for i := 0; !done && i < len(live); i++ {
			s.young.at(live[i].Index).state = live[i].State
		}
	}()
	next := prefetchKeys // the entry to prefetch while the current one is encoded
	for some := range slices.Chunk(live, prefetchKeys) {
		for _, it := range some { // a separate loop, so that the CPU cache misses overlap
			s.young.at(it.Index).state &^= cellDirty | cellFresh
		}
		s.prefetchOutside(some)
		for _, it := range some {
			if next < len(live) {
				s.young.prefetch(live[next].Index)
				next++
			}
			if err := s.encode(l, s.young.at(it.Index)); err != nil {
				return err
			}
			if l.fresh != nil {
				l.fresh = append(l.fresh, it.State&cellFresh != 0)
			}
		}
	}
	done = true
	return nil
}

// encode appends the entry to the write buffer.
func (s *core) encode(l *WriteBuffer, e *entry) error {
	r := bufferRec{off: len(l.data), klen: e.klen, vlen: tombstone}
	key := s.young.key(e)
	l.data = append(l.data, key...)
	if !e.OK {
		l.tombstones++
		l.indexKeys.addNone()
		l.data = binary.BigEndian.AppendUint64(l.data, uint64(e.removed))
	} else {
		l.data = binary.BigEndian.AppendUint64(l.data, uint64(e.Timestamp))
		start := len(l.data)
		data, err := s.values.append(l.data, e.value())
		if err != nil {
			return fmt.Errorf("encode value of key %x: %w", key, err)
		}
		if len(data)-start > math.MaxInt32 {
			return fmt.Errorf("value of key %x has %d bytes", key, len(data)-start)
		}
		l.data, r.vlen = data, int32(len(data)-start)
		s.setValueBytes(e, uint32(r.vlen))
		if s.indexed != nil {
			l.indexKeys.add(s.indexed.indexes, s.values.slab.Pointer(e.value()))
		}
	}
	if invariant.Enabled {
		if err := s.checkUnchanged(key, l.data[r.off+int(r.klen)+stampLen:]); err != nil {
			return err
		}
	}
	l.recs = append(l.recs, r)
	return nil
}

// setValueBytes records how much memory the entry's value points to.
func (s *core) setValueBytes(e *entry, vlen uint32) {
	if s.flat || e.vlen == vlen {
		return
	}
	s.young.bytes += int64(vlen) - int64(e.vlen)
	s.dirtyBytes += int64(vlen) - int64(e.vlen)
	e.vlen = vlen
}

// Commit implements [Core].
func (s *core) Commit(l *WriteBuffer, h Header) error {
	if l != nil {
		s.resumed = nil
	}
	err := s.commit(l, h)
	if s.clock != nil && l != nil && err == nil {
		s.clock.committed, s.clock.written = l.marks, l.marks
	}
	s.memory()
	return err
}

// Discard implements [Core].
func (s *core) Discard() {
	s.beforeChange(nil)
	if s.live = nil; s.clock != nil {
		s.clock.discarded = max(s.clock.discarded, s.reach())
	}
	if s.keyCache != nil { // the values are in the key cache or in the remaining write buffers
		s.young.reset()
		s.old = s.entries.newGeneration()
	} else {
		for _, index := range s.dirty {
			s.young.unload(s.young.at(index))
		}
	}
	s.forgetDirty()
	if s.clock != nil && s.clock.loaded {
		if s.clock.waiting != nil {
			s.hold() // the rollback may have undone a Release, so its rows must not expire yet
		}
		s.clock.set(s.clock.committed)
		s.clock.sealed = s.clock.written
	}
	for _, l := range s.dropSealed() {
		for i := range l.recs {
			for _, g := range []*generation{s.young, s.old} {
				if e := g.find(s.hash(l.key(i)), l.key(i)); e != nil {
					g.unload(e)
				}
			}
		}
	}
	if s.keyCache != nil {
		s.keyCache.forget(s.reach())
		s.keyCache.discardedUpTo = s.clock.discarded
	}
	s.memory()
}

func (s *core) forgetDirty() {
	s.dirty, s.dirtyBytes, s.order, s.churn.void = s.dirty[:0], 0, dirtyOrder{}, 0
	s.journal.reset()
	if s.keyCache != nil {
		s.keyCache.startBuffer()
	}
	clear(s.encodings)
}

// oldOf returns the value that the key of c had when the open buffer began.
func (s *core) oldOf(c *entry) (v slab.Ref, timestamp int64, ok bool, err error) {
	if c.state&cellDirty == 0 {
		return c.lend(), c.Timestamp, c.OK, nil
	}
	key := s.young.key(c)
	return s.decoded(s.buffers, s.hash(key), key) // not every entry stores its hash
}

// decoded returns the value of key from the write buffers or the backing store, valid until the next call on the store.
func (s *core) decoded(buffers []*WriteBuffer, hash uint64, key []byte) (v slab.Ref, timestamp int64, ok bool, err error) {
	body, ok, err := s.lookup(s.valBuf[:0], buffers, hash, key)
	if err != nil || !ok {
		return s.noValue(err)
	}
	s.valBuf = body
	if timestamp, err = s.values.decodeBody(s.passed, body); err != nil {
		return s.noValue(err)
	}
	return s.passed, timestamp, true, nil
}

// noValue returns the results of a lookup that has found nothing or has failed.
func (s *core) noValue(err error) (zero slab.Ref, timestamp int64, ok bool, _ error) {
	s.values.slab.Clear(s.passed)
	return s.passed, 0, false, s.failed(err)
}

// Close implements [Core].
func (s *core) Close() error {
	if s.indexed != nil {
		s.indexed.close()
	}
	s.beforeChange(nil)
	s.dropSealed()
	s.forgetDirty()
	s.young, s.old, s.journal, s.live = s.entries.newGeneration(), s.entries.newGeneration(), s.newJournal(), nil
	s.rotations++
	if s.keyCache != nil {
		s.keyCache.forget(s.reach())
	}
	s.forgetKeys()
	s.share.End()
	if err := s.endFold(); err != nil {
		return err
	}
	return s.apply()
}

// recordEncoding records the current encoding of c's value, for checkUnchanged.
func (s *core) recordEncoding(c *entry) {
	key := string(s.young.key(c))
	delete(s.encodings, key)
	if !c.OK {
		return
	}
	if b, err := s.values.append(nil, c.value()); err == nil { // Seal returns the error
		s.encodings[key] = b
	}
}

// checkUnchanged checks that a value has not been modified between its Set and the Seal. The encoding of a map may
// differ from call to call, so it compares the decoded values.
func (s *core) checkUnchanged(key, now []byte) error {
	was, ok := s.encodings[string(key)]
	if !ok || bytes.Equal(was, now) {
		return nil
	}
	if s.values.decodeAlike(was, now) {
		return nil
	}
	return fmt.Errorf("key %x was %x, is %x: %w", key, was, now, ErrModified)
}

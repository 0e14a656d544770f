// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"slices"
	"sync/atomic"
)

// A stack is the part of a store that handles only bytes: the base, and the sealed layers above it. It
// belongs to the worker, except for view.
type stack struct {
	name           string
	base           Base
	opt            Options
	seed           maphash.Seed
	layers         []*Layer // oldest first: the committed ones, then those that are sealed only
	committed      int      // number of committed layers
	commitHeaders  []Header // headers of their commits
	maxCommitted   int      // so many committed layers may wait for the base
	keepNewer      bool     // apply only the older half of them: most rows are removed or expire before their turn
	header         Header   // of the last commit
	headerPending  bool     // the base does not have header yet
	layerBytes     int64    // memory of all layers
	committedBytes int64    // memory of the committed layers
	writes         Writes   // reused
	prunedBefore   []byte   // rows before this key were removed from the base since it was opened
	top            top
	resumed        *marks // marks set by Resume, until the next commit
	// loading is the last part of a restore until the base has it. It is the first of layers.
	loading *loading
	// view is read by other goroutines; nil: everything committed is in the base.
	view atomic.Pointer[committedLayers]
}

// committedLayers is an immutable view of what is committed and may not be in the base.
type committedLayers struct {
	layers  []*Layer // oldest first; one is dropped only after the base has it
	resumed *marks   // marks that replace those of layers and base; nil: none do
}

// The limits on committed layers that wait for the base. A key that is not in the cache is looked for
// in each of them. A store with a shelf seldom does so, and most of its rows expire or are removed
// before they would be written.
const (
	maxCommittedLayers    = 8
	maxCommittedWithShelf = 32
)

func (s *stack) init(name string, base Base, opt Options) {
	s.name, s.base, s.opt, s.maxCommitted, s.seed = name, base, opt, maxCommittedLayers, maphash.MakeSeed()
}

func (s *stack) hash(key []byte) uint64 { return maphash.Bytes(s.seed, key) }

// lookup appends the value of key in layers or base to dst, with its timestamp before it.
func (s *stack) lookup(dst []byte, hash uint64, key []byte) ([]byte, bool, error) {
	if body, ok, found := inLayers(s.layers, hash, key); found || s.beyondBase(key) {
		return append(dst, body...), ok, nil
	}
	return s.base.AppendGet(dst, key)
}

// lookup is that of a stack for any goroutine.
func lookup(dst []byte, layers []*Layer, base Base, hash uint64, key []byte) ([]byte, bool, error) {
	if body, ok, found := inLayers(layers, hash, key); found {
		return append(dst, body...), ok, nil
	}
	return base.AppendGet(dst, key)
}

// inLayers returns the newest change of key; ok is false for a removal, and found if there is no change.
func inLayers(layers []*Layer, hash uint64, key []byte) (body []byte, ok, found bool) {
	for _, l := range slices.Backward(layers) {
		if at := l.find(hash, key); at >= 0 {
			body, ok = l.body(at)
			return body, ok, true
		}
	}
	return nil, false, false
}

func (s *stack) addSealed(l *Layer) {
	s.layers = append(s.layers, l)
	s.layerBytes += l.bytes()
}

// commit marks l, the oldest layer that is not committed, as committed. If many committed layers wait,
// it writes some to the base.
func (s *stack) commit(l *Layer, h Header) error {
	if l != nil {
		if s.committed >= len(s.layers) || s.layers[s.committed] != l {
			return fmt.Errorf("commit store %s: %w", s.name, ErrOrder)
		}
		s.committed++
		s.commitHeaders = append(s.commitHeaders, h)
		s.committedBytes += l.bytes()
		s.publish()
	}
	s.header, s.headerPending = h, true
	s.pollLoading()
	if s.committed >= s.maxCommitted || s.loading == nil && s.committedBytes >= s.applyBytes() {
		return s.applyOld()
	}
	return nil
}

// applyBytes returns the size from which on committed layers are written to the base.
func (s *stack) applyBytes() int64 { return s.opt.Budget.apply(s.opt.ApplyBytes) }

func (s *stack) publish() {
	s.view.Store(&committedLayers{append([]*Layer(nil), s.layers[:s.committed]...), s.resumed})
}

// committedView returns the committed layers. Any goroutine may call it.
func (s *stack) committedView() committedLayers {
	if p := s.view.Load(); p != nil {
		return *p
	}
	return committedLayers{}
}

// openCommitted calls open until what it has opened is one commit, and drop before it calls it again. Any
// goroutine may call it.
//
// The worker writes layers to the base, then drops them from the view. If the view is the same as before,
// the base under the iterators has nothing that these layers lack. Otherwise the iterators may see a later
// commit than the layers.
func (s *stack) openCommitted(open func(committedLayers) error, drop func() error) error {
	for {
		seen := s.view.Load()
		if err := open(s.committedView()); err != nil || s.view.Load() == seen {
			return err
		}
		if err := drop(); err != nil {
			return err
		}
	}
}

// committedMarks are those of a commit.
func (s *stack) committedMarks(seen committedLayers) (marks, error) {
	if seen.resumed != nil {
		return *seen.resumed, nil
	}
	m, err := s.readMarks(seen.layers)
	return m.withObserved(), err
}

// apply writes all committed layers to the base.
func (s *stack) apply() error {
	if err := s.waitLoaded(); err != nil {
		return err
	}
	return s.applyFirst(s.committed)
}

// applyOld writes committed layers to the base: all, or with keepNewer the older half. Rows of the
// newer half may still expire or be removed, and then are never written.
func (s *stack) applyOld() error {
	if err := s.waitLoaded(); err != nil {
		return err
	}
	n := s.committed
	for room := s.applyBytes() / 2; s.keepNewer && n > 1 && s.committed-n < s.maxCommitted/2; n-- {
		if room -= s.layers[n-1].bytes(); room < 0 {
			break
		}
	}
	return s.applyFirst(n)
}

// applyFirst writes the first n layers, which are committed, to the base, each key once. It skips rows
// that have expired as of the last commit, even if the header is that of an earlier one: a restore from
// that header also restores the later observed time.
func (s *stack) applyFirst(n int) error {
	if !s.headerPending {
		return nil
	}
	defer s.writes.Reset()
	h := s.header
	if n < s.committed {
		h = s.commitHeaders[n-1]
	}
	keep := newestKeepFrom(s.layers[:s.committed])
	newest := &Layer{}
	if s.committed > 0 {
		newest = s.layers[s.committed-1]
	}
	if bytes.Compare(keep, s.prunedBefore) > 0 {
		s.writes.DeleteRange(firstRow, keep)
	}
	gone := func(key []byte) bool { return expired(key, keep) || newest.hides(key) }
	for _, c := range foldLayers(s.layers[:n], gone) {
		key := c.layer.key(c.at)
		if body, ok := c.layer.body(c.at); ok {
			s.writes.Put(key, body)
			s.top.raise(key)
		} else if !c.fresh {
			s.writes.Delete(key)
		}
	}
	if err := s.base.Apply(&s.writes, h); err != nil {
		return fmt.Errorf("apply to store %s: %w", s.name, err)
	}
	s.headerPending = n < s.committed
	if keep != nil {
		s.prunedBefore = keep
	}
	for _, l := range s.layers[:n] {
		s.layerBytes -= l.bytes()
		s.committedBytes -= l.bytes()
	}
	s.layers, s.commitHeaders = slices.Clone(s.layers[n:]), slices.Clone(s.commitHeaders[n:])
	s.committed -= n
	s.publish()
	return nil
}

// newestKeepFrom returns the keepFrom of the newest layer that has one, else nil.
func newestKeepFrom(layers []*Layer) []byte {
	for _, l := range slices.Backward(layers) {
		if l.keepFrom != nil {
			return l.keepFrom
		}
	}
	return nil
}

func expired(key, keep []byte) bool {
	return bytes.Compare(key, keep) < 0 && bytes.Compare(key, firstRow) >= 0
}

// A folded is the last change of a key in several layers.
type folded struct {
	layer *Layer
	at    int
	fresh bool // the key did not exist before these layers
}

// foldLayers returns the last change of each key in layers, which are in order of age, oldest first. It
// skips keys for which gone returns true.
func foldLayers(layers []*Layer, gone func(key []byte) bool) []folded {
	n := 0
	for _, l := range layers {
		n += l.Len()
	}
	list := make([]folded, 0, n)
	size := 4
	for size*2 < n*3 {
		size *= 2
	}
	index := make([]uint32, size)
	for _, l := range slices.Backward(layers) {
		for at := range l.recs {
			key := l.key(at)
			if gone(key) {
				continue
			}
			fresh := l.fresh != nil && l.fresh[at]
			if newer := findFolded(list, index, l.recs[at].hash, key); newer != nil {
				newer.fresh = fresh
				continue
			}
			addIndex(index, l.recs[at].hash, len(list))
			list = append(list, folded{l, at, fresh})
		}
	}
	return list
}

func findFolded(list []folded, index []uint32, hash uint64, key []byte) *folded {
	mask := uint64(len(index) - 1)
	for at := hash & mask; index[at] != 0; at = (at + 1) & mask {
		c := &list[index[at]-1]
		if c.layer.recs[c.at].hash == hash && bytes.Equal(c.layer.key(c.at), key) {
			return c
		}
	}
	return nil
}

// dropSealed removes and returns the layers that are not committed.
func (s *stack) dropSealed() []*Layer {
	dropped := s.layers[s.committed:]
	for _, l := range dropped {
		s.layerBytes -= l.bytes()
	}
	s.layers = append([]*Layer(nil), s.layers[:s.committed]...)
	return dropped
}

func (s *stack) flush() error {
	if err := s.apply(); err != nil {
		return err
	}
	if err := s.base.Flush(); err != nil {
		return fmt.Errorf("flush store %s: %w", s.name, err)
	}
	return nil
}

func (s *stack) unflushed() int64 {
	s.pollLoading()
	n := s.committedBytes + s.base.Unflushed()
	if s.loading != nil {
		n += s.loading.layer.bytes()
	}
	return n
}

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore/budget"
	"github.com/millrace/millrace/internal/statestore/keyhash"
)

// A stack is the part of a store that handles only bytes: the base, and the sealed layers above it. It
// belongs to the worker, except for view and what packedView has ready.
type stack struct {
	name          string
	base          Base
	opt           Options
	share         budget.Share
	seed          *keyhash.Seed
	layers        []*Layer // oldest first: the committed ones, then those that are sealed only
	committed     int      // number of committed layers
	cachedLayers  int      // number of newest layers whose keys are all in the young generation of the cache
	commits       []commit // of each of them
	maxCommitted  int      // at this number of committed layers, some are merged
	keepNewer     bool     // apply only the older half of them: most rows are removed or expire before their turn
	header        Header   // of the last commit
	headerPending bool     // the base does not have header yet
	layerBytes    int64    // memory of all layers
	laggingBytes  int64    // memory of the committed layers, without that of a restore
	prunedBefore  []byte   // rows before this key were removed from the base since it was opened
	writtenUpTo   int64    // with a clock: no row of the base has a later time
	baseReads     int      // lookups that went to the base or its filter since it was last written
	cold          bool     // before that write there were many for its rows: the state is larger than the cache
	lookups       int64    // of single keys, wherever they are found
	scans         int      // ranges that the worker has scanned since the last commit
	packed        packed
	packing       packing
	packedView    packedView
	misses        Misses
	top           top
	filter        keyFilter
	ahead         ahead
	resumed       *marks // marks set by Resume, until the next commit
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

// A commit is what the base lacks with a committed layer.
type commit struct {
	header Header // of the last commit that the layer has
	logged int64  // bytes in the changelog; a merged layer has fewer
}

// The limits on the number of committed layers. A key that is not in the cache is looked for in each of
// them. A store with a shelf seldom does so.
const (
	maxCommittedLayers    = 8
	maxCommittedWithShelf = 32
)

func (s *stack) init(name string, base Base, opt Options) {
	s.name, s.base, s.opt, s.maxCommitted, s.seed = name, base, opt, maxCommittedLayers, keyhash.NewSeed()
	s.writtenUpTo = Latest
	s.share.Begin(opt.Budget)
}

func (s *stack) hash(key []byte) uint64 { return s.seed.Sum(key) }

// uncachedLayers returns the layers that may have a key which the cache lacks. While nothing is evicted, a new key is
// looked for in none of them.
func (s *stack) uncachedLayers() []*Layer { return s.layers[:len(s.layers)-s.cachedLayers] }

// lookup appends the value of key in layers or base to dst, with its timestamp before it. layers are all of the stack
// that may have the key.
func (s *stack) lookup(dst []byte, layers []*Layer, hash uint64, key []byte) ([]byte, bool, error) {
	if body, ok, found := inLayers(layers, hash, key); found {
		return append(dst, body...), ok, nil
	}
	if s.beyondBase(key) {
		s.top.passed++
		return dst, false, nil
	}
	if s.packed.rows != nil {
		s.countPacked(hash)
	}
	if body, ok, known := s.packed.find(hash, key); known {
		s.misses.Packed++
		return append(dst, body...), ok, nil
	}
	s.baseReads++
	from := len(dst)
	dst, ok, err := s.inBase(dst, hash, key)
	if s.countLookup(ok); ok {
		s.countRead(len(key), len(dst)-from)
	}
	return dst, ok, err
}

// needsBase reports whether a lookup of a key that the cache lacks would read the base.
func (s *stack) needsBase(hash uint64, key []byte) bool {
	if s.beyondBase(key) || s.filter.lacks(hash, key) {
		return false
	}
	if _, _, known := s.packed.find(hash, key); known {
		return false
	}
	_, _, found := inLayers(s.uncachedLayers(), hash, key)
	return !found
}

// inBase is lookup for a key that no layer has.
func (s *stack) inBase(dst []byte, hash uint64, key []byte) ([]byte, bool, error) {
	if s.filter.lacks(hash, key) {
		s.misses.Filtered++
		return dst, false, nil
	}
	return s.readBase(dst, hash, key)
}

// readBase reads a key from the base, unless that was done ahead.
func (s *stack) readBase(dst []byte, hash uint64, key []byte) ([]byte, bool, error) {
	if body, ok, read := s.ahead.find(hash, key); read {
		s.misses.Batched++
		return append(dst, body...), ok, nil
	}
	s.misses.Single++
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
		l = l.inOrder()
		if at := l.find(hash, key); at >= 0 {
			body, ok = l.body(at)
			return body, ok, true
		}
	}
	return nil, false, false
}

// forgetKeys drops what is known of the keys in the base. It is called when a restore writes there.
func (s *stack) forgetKeys() {
	s.top.known, s.writtenUpTo = false, Latest
	s.filter.drop()
	s.packed.drop()
	s.dropView()
	s.ahead.forget()
}

func (s *stack) addSealed(l *Layer) {
	s.layers = append(s.layers, l)
	s.layerBytes += l.bytes()
}

// commit marks l, the oldest layer that is not committed, as committed.
func (s *stack) commit(l *Layer, h Header) error {
	limit := s.lagBesidePack(s.share.Lag(s.opt.ApplyBytes, s.laggingBytes, s.cold)) // while the budget knows this size
	if l != nil {
		if s.committed >= len(s.layers) || s.layers[s.committed] != l {
			return fmt.Errorf("commit store %s: %w", s.name, ErrOrder)
		}
		s.markView(l)
		s.committed++
		s.commits = append(s.commits, commit{h, int64(len(l.data))})
		s.laggingBytes += l.bytes()
		s.publish()
	}
	s.header, s.headerPending = h, true
	s.pollLoading()
	return s.boundLag(limit)
}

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

// dropSealed removes and returns the layers that are not committed.
func (s *stack) dropSealed() []*Layer {
	dropped := s.layers[s.committed:]
	for _, l := range dropped {
		s.layerBytes -= l.bytes()
	}
	s.layers, s.cachedLayers = append([]*Layer(nil), s.layers[:s.committed]...), 0
	return dropped
}

func (s *stack) unflushed() int64 {
	s.pollLoading()
	n := s.base.Unflushed()
	for _, c := range s.commits {
		n += c.logged
	}
	return n
}

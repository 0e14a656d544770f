// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore/budget"
	"github.com/millrace/millrace/internal/statestore/keyhash"
)

// A stack is the part of a store that handles only bytes: the backing store, and the write buffers above it. Each write
// buffer holds encoded changes that the backing store does not have yet. [Core.Seal] adds one at the start of each
// commit. The stack belongs to the worker, except for the fields view and packedView.ready.
type stack struct {
	name          string
	base          BackingStore
	indexed       *indexedBase // the same as base if the store has secondary indexes; otherwise nil
	opt           Options
	share         budget.Share
	seed          *keyhash.Seed
	buffers       []*WriteBuffer // oldest first: the committed ones, then the uncommitted ones
	committed     int            // number of committed buffers
	cachedBuffers int            // lookups skip this many newest buffers, because their keys are all cached
	commits       []commit       // one for each committed buffer
	maxCommitted  int            // at this number of committed buffers, some are merged
	keepNewer     bool           // write only the older half of the committed buffers: see freeMemory
	header        Header         // of the last commit
	headerPending bool           // the backing store does not have that header yet
	bufferBytes   int64          // memory of all write buffers
	laggingBytes  int64          // memory of the committed buffers, except the last batch of a restore
	prunedBefore  []byte         // rows before this key were removed from the backing store since it was opened
	writtenUpTo   int64          // if rows expire, no row of the backing store has a later time
	baseReads     int            // lookups that missed the write buffers, since the backing store was last written
	cold          bool           // baseReads was high before the last write: the state is larger than the cache
	lookups       int64          // all lookups of single keys, including cache hits
	scans         int            // ranges that the worker has scanned since the last commit
	packed        packed
	packing       packing
	packedView    packedView
	misses        Misses
	top           keyBound
	filter        keyFilter
	ahead         ahead
	resumed       *marks // the time metadata that Resume has set, until the next commit
	// loading is the last batch of a restore, until the backing store has it. Its buffer is buffers[0].
	loading *loading
	// view is the committed data for other goroutines. It is nil if all committed data is in the backing store.
	view atomic.Pointer[committedBuffers]
}

// committedBuffers is an immutable view of the committed data that may not be in the backing store yet.
type committedBuffers struct {
	buffers []*WriteBuffer // oldest first; one is dropped only after the backing store has it
	resumed *marks         // if not nil, replaces the time metadata of buffers and backing store
}

// A commit describes a committed write buffer that has not been written yet.
type commit struct {
	header Header // of the last commit that the write buffer includes
	logged int64  // bytes that these commits wrote to the changelog; a merged buffer is smaller
}

// The limits on the number of committed buffers. An uncached key is looked up in each of them. A store with a key cache
// (keycache.go) rarely needs such lookups, so it may have more buffers.
const (
	maxCommittedBuffers      = 8
	maxCommittedWithKeyCache = 32
)

func (s *stack) init(name string, base BackingStore, opt Options) {
	s.name, s.base, s.opt, s.maxCommitted, s.seed = name, base, opt, maxCommittedBuffers, keyhash.NewSeed()
	s.writtenUpTo = Latest
	s.share.Begin(opt.Budget)
}

func (s *stack) hash(key []byte) uint64 { return s.seed.Sum(key) }

// uncachedBuffers returns the buffers that a lookup must search after a cache miss. As long as the cache has evicted
// nothing, there are none.
func (s *stack) uncachedBuffers() []*WriteBuffer { return s.buffers[:len(s.buffers)-s.cachedBuffers] }

// lookup appends the timestamp and value of key to dst, from the given buffers or the backing store. The list must
// include every buffer that may have the key.
func (s *stack) lookup(dst []byte, buffers []*WriteBuffer, hash uint64, key []byte) ([]byte, bool, error) {
	if body, ok, found := inBuffers(buffers, hash, key); found {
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

// needsBase reports whether a lookup of a key that the cache lacks would read the backing store.
func (s *stack) needsBase(hash uint64, key []byte) bool {
	if s.beyondBase(key) || s.filter.lacks(hash, key) {
		return false
	}
	if _, _, known := s.packed.find(hash, key); known {
		return false
	}
	_, _, found := inBuffers(s.uncachedBuffers(), hash, key)
	return !found
}

// inBase is lookup for a key that no write buffer has.
func (s *stack) inBase(dst []byte, hash uint64, key []byte) ([]byte, bool, error) {
	if s.filter.lacks(hash, key) {
		s.misses.Filtered++
		return dst, false, nil
	}
	return s.readBase(dst, hash, key)
}

// readBase reads a key from the backing store, unless its value was already read ahead.
func (s *stack) readBase(dst []byte, hash uint64, key []byte) ([]byte, bool, error) {
	if body, ok, read := s.ahead.find(hash, key); read {
		s.misses.Batched++
		return append(dst, body...), ok, nil
	}
	s.misses.Single++
	return s.base.AppendGet(dst, key)
}

// lookup is stack.lookup without the worker's caches and counters, so it is safe for concurrent use.
func lookup(dst []byte, buffers []*WriteBuffer, base BackingStore, hash uint64, key []byte) ([]byte, bool, error) {
	if body, ok, found := inBuffers(buffers, hash, key); found {
		return append(dst, body...), ok, nil
	}
	return base.AppendGet(dst, key)
}

// inBuffers returns the newest change of key. ok is false for a tombstone, and found is false if there is no change.
func inBuffers(buffers []*WriteBuffer, hash uint64, key []byte) (body []byte, ok, found bool) {
	for _, l := range slices.Backward(buffers) {
		l = l.inOrder()
		if at := l.find(hash, key); at >= 0 {
			body, ok = l.body(at)
			return body, ok, true
		}
	}
	return nil, false, false
}

// forgetKeys drops all cached knowledge of the backing store's keys. It is called when a restore writes to the backing
// store.
func (s *stack) forgetKeys() {
	s.top.known, s.writtenUpTo = false, Latest
	s.filter.drop()
	s.packed.drop()
	s.dropView()
	s.ahead.forget()
}

func (s *stack) addSealed(l *WriteBuffer) {
	s.buffers = append(s.buffers, l)
	s.bufferBytes += l.bytes()
}

// commit marks l, the oldest buffer that is not committed, as committed.
func (s *stack) commit(l *WriteBuffer, h Header) error {
	// Compute the limit before laggingBytes grows, while that field still agrees with what the budget was last told.
	limit := s.lagBesidePack(s.share.Lag(s.opt.ApplyBytes, s.laggingBytes, s.cold))
	if l != nil {
		if s.committed >= len(s.buffers) || s.buffers[s.committed] != l {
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
	s.view.Store(&committedBuffers{append([]*WriteBuffer(nil), s.buffers[:s.committed]...), s.resumed})
}

// committedView returns the committed buffers. It is safe for concurrent use.
func (s *stack) committedView() committedBuffers {
	if p := s.view.Load(); p != nil {
		return *p
	}
	return committedBuffers{}
}

// openCommitted opens iterators that see exactly one commit. The first callback opens them. If the view has changed
// meanwhile, the second callback closes them, and openCommitted tries again. It is safe for concurrent use.
//
// The retry is needed because the worker may meanwhile have written a later commit to the backing store. Such a write
// is always preceded by a change of the view.
func (s *stack) openCommitted(open func(committedBuffers) error, drop func() error) error {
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

// committedMarks returns the store's time metadata as of a committed view.
func (s *stack) committedMarks(seen committedBuffers) (marks, error) {
	if seen.resumed != nil {
		return *seen.resumed, nil
	}
	m, err := s.readMarks(seen.buffers)
	return m.withObserved(), err
}

// dropSealed removes and returns the write buffers that are not committed.
func (s *stack) dropSealed() []*WriteBuffer {
	dropped := s.buffers[s.committed:]
	for _, l := range dropped {
		s.bufferBytes -= l.bytes()
	}
	s.buffers, s.cachedBuffers = append([]*WriteBuffer(nil), s.buffers[:s.committed]...), 0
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

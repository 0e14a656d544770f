// SPDX-License-Identifier: Apache-2.0

package state

import "fmt"

// life is embedded in every kind of store. It holds the core and has the methods of [Store]. If a kind
// embedded the core itself, Go would promote all methods of the core, and compile each of them for
// every pair of key and value types in a program.
type life[V any] struct{ c core[V] }

// Name implements [Store].
func (s *life[V]) Name() string { return s.c.name }

// Dirty returns the number of keys that the open layer has changed.
func (s *life[V]) Dirty() int { return s.c.changed() }

// Seal implements [Store].
func (s *life[V]) Seal() (*Layer, error) { return s.c.seal() }

// Commit implements [Store].
func (s *life[V]) Commit(l *Layer, h Header) error { return s.c.commitUpTo(l, h) }

// Discard implements [Store].
func (s *life[V]) Discard() { s.c.discard() }

// Flush implements [Store].
func (s *life[V]) Flush() error {
	if err := s.Apply(); err != nil {
		return err
	}
	if err := s.c.base.Flush(); err != nil {
		return fmt.Errorf("flush store %s: %w", s.c.name, err)
	}
	return nil
}

// Apply implements [Copied].
func (s *life[V]) Apply() error {
	defer s.c.memory()
	if err := s.c.applyFold(); err != nil {
		return err
	}
	return s.c.apply()
}

// Checkpoint implements [Copied].
func (s *life[V]) Checkpoint(dir string) error { return s.c.base.Checkpoint(dir) }

// Unflushed implements [Store].
func (s *life[V]) Unflushed() int64 {
	if s.c.fold != nil {
		return s.c.unflushed() + s.c.fold.added
	}
	return s.c.unflushed()
}

// Restore implements [Store].
func (s *life[V]) Restore(recs []Change, h Header) error { return s.c.restore(recs, h) }

// Follow implements [Follower].
func (s *life[V]) Follow(observed int64) { s.c.follow(observed) }

// Restored implements [Store].
func (s *life[V]) Restored() error { return s.c.restored() }

// Bytes implements [Store].
func (s *life[V]) Bytes() (dirty, cached int64) { return s.c.memory() }

// Lagging returns the part of the dirty Bytes that is committed and waits for the base.
func (s *life[V]) Lagging() int64 { return s.c.laggingBytes }

// Misses counts the lookups of a store that found their key neither in the cache nor in a layer. Scans and queries are
// not counted, nor are keys greater than all in the base.
type Misses struct {
	Filtered int64 // a filter knew that the key is new, or has no rows of the time
	Batched  int64 // the base was read ahead, for many keys in one call
	Single   int64 // the base was read for this key alone
	Packed   int64 // an encoded copy of the base's rows in memory had the answer
	Long     int64 // the key has too many rows to keep them in memory: some were read by a scan
}

// Misses returns the counts since the store was opened.
func (s *life[V]) Misses() Misses { return s.c.misses }

// Shrink implements [Store].
func (s *life[V]) Shrink(target int64) { s.c.shrink(target) }

// Trim evicts entries if the [Budget] is crowded and the store has more than its share, because others have grown. A store
// that gets new keys does so by itself.
func (s *life[V]) Trim() { s.c.trim() }

// Close implements [Store].
func (s *life[V]) Close() error { return s.c.close() }

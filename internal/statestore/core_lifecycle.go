// SPDX-License-Identifier: Apache-2.0

package statestore

import "fmt"

// Name implements [Core].
func (s *core) Name() string { return s.name }

func (s *core) bound() *any { return &s.public }

// Dirty implements [Core].
func (s *core) Dirty() int { return s.changed() }

// Flush implements [Core].
func (s *core) Flush() error {
	if err := s.Apply(); err != nil {
		return err
	}
	if err := s.base.Flush(); err != nil {
		return fmt.Errorf("flush store %s: %w", s.name, err)
	}
	return nil
}

// Apply implements [Core].
func (s *core) Apply() error {
	defer s.memory()
	if err := s.applyFold(); err != nil {
		return err
	}
	return s.apply()
}

// Checkpoint implements [Core].
func (s *core) Checkpoint(dir string) error { return s.base.Checkpoint(dir) }

// Unflushed implements [Core].
func (s *core) Unflushed() int64 {
	if s.fold != nil {
		return s.unflushed() + s.fold.added
	}
	return s.unflushed()
}

// Bytes implements [Core].
func (s *core) Bytes() (dirty, cached int64) { return s.memory() }

// Lagging implements [Core].
func (s *core) Lagging() int64 { return s.laggingBytes }

// Misses counts the lookups that found their key neither in the cache nor in a write buffer. It does not count scans,
// queries, or keys greater than all keys of the backing store.
type Misses struct {
	Filtered int64 // a filter showed that the key is new, or has no rows in the time range
	Batched  int64 // the key was read ahead, in a batch
	Single   int64 // the key was read by itself
	Packed   int64 // an in-memory copy of the encoded rows served the lookup (stack_packed.go)
	Long     int64 // the key has too many rows to cache, so some were read by a scan
}

// Misses implements [Core].
func (s *core) Misses() Misses { return s.misses }

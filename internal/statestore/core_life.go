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

// Misses counts the lookups of a store that found their key neither in the cache nor in a layer. Scans and queries are
// not counted, nor are keys greater than all in the base.
type Misses struct {
	Filtered int64 // a filter knew that the key is new, or has no rows of the time
	Batched  int64 // the base was read ahead, for many keys in one call
	Single   int64 // the base was read for this key alone
	Packed   int64 // an encoded copy of the base's rows in memory had the answer
	Long     int64 // the key has too many rows to keep them in memory: some were read by a scan
}

// Misses implements [Core].
func (s *core) Misses() Misses { return s.misses }

// SPDX-License-Identifier: Apache-2.0

package statestore

// The tests drive a store as the engine does, and so reach the methods of its Core through the typed store.

func (s *KeyValueStore[K, V]) Seal() (*WriteBuffer, error) { return s.c.Seal() }

func (s *KeyValueStore[K, V]) Commit(l *WriteBuffer, h Header) error { return s.c.Commit(l, h) }
func (s *KeyValueStore[K, V]) Discard()                              { s.c.Discard() }
func (s *KeyValueStore[K, V]) Flush() error                          { return s.c.Flush() }
func (s *KeyValueStore[K, V]) Apply() error                          { return s.c.Apply() }
func (s *KeyValueStore[K, V]) Close() error                          { return s.c.Close() }
func (s *KeyValueStore[K, V]) Restore(recs []Change, h Header) error { return s.c.Restore(recs, h) }
func (s *KeyValueStore[K, V]) Restored() error                       { return s.c.Restored() }
func (s *KeyValueStore[K, V]) Follow(observed int64)                 { s.c.Follow(observed) }
func (s *KeyValueStore[K, V]) Bytes() (dirty, cached int64)          { return s.c.Bytes() }
func (s *KeyValueStore[K, V]) Shrink(target int64)                   { s.c.Shrink(target) }
func (s *KeyValueStore[K, V]) Misses() Misses                        { return s.c.Misses() }
func (s *KeyValueStore[K, V]) Dirty() int                            { return s.c.Dirty() }
func (s *KeyValueStore[K, V]) Lagging() int64                        { return s.c.Lagging() }
func (s *KeyValueStore[K, V]) Unflushed() int64                      { return s.c.Unflushed() }
func (s *KeyValueStore[K, V]) Trim()                                 { s.c.Trim() }
func (s *KeyValueStore[K, V]) Prefetcher() Prefetcher                { return s.c.Prefetcher() }
func (s *KeyValueStore[K, V]) Raw() RawView                          { return s.c.Raw() }
func (s *KeyValueStore[K, V]) Kind() string                          { return s.c.Kind() }
func (s *KeyValueStore[K, V]) Serdes() string                        { return s.c.Serdes() }
func (s *KeyValueStore[K, V]) PackEarly() bool                       { return s.c.PackEarly() }
func (s *KeyValueStore[K, V]) PackView(most int64) bool              { return s.c.PackView(most) }
func (s *KeyValueStore[K, V]) Reserve(bytes int64) bool              { return s.c.Reserve(bytes) }
func (s *KeyValueStore[K, V]) PrefetcherOf(prefix, suffix []byte) Prefetcher {
	return s.c.PrefetcherOf(prefix, suffix)
}

func (s *WindowStore[K, V]) Seal() (*WriteBuffer, error)           { return s.c.Seal() }
func (s *WindowStore[K, V]) Commit(l *WriteBuffer, h Header) error { return s.c.Commit(l, h) }
func (s *WindowStore[K, V]) Discard()                              { s.c.Discard() }
func (s *WindowStore[K, V]) Flush() error                          { return s.c.Flush() }
func (s *WindowStore[K, V]) Apply() error                          { return s.c.Apply() }
func (s *WindowStore[K, V]) Close() error                          { return s.c.Close() }
func (s *WindowStore[K, V]) Restore(recs []Change, h Header) error { return s.c.Restore(recs, h) }
func (s *WindowStore[K, V]) Restored() error                       { return s.c.Restored() }
func (s *WindowStore[K, V]) Follow(observed int64)                 { s.c.Follow(observed) }
func (s *WindowStore[K, V]) Bytes() (dirty, cached int64)          { return s.c.Bytes() }
func (s *WindowStore[K, V]) Shrink(target int64)                   { s.c.Shrink(target) }
func (s *WindowStore[K, V]) Misses() Misses                        { return s.c.Misses() }
func (s *WindowStore[K, V]) Dirty() int                            { return s.c.Dirty() }
func (s *WindowStore[K, V]) Lagging() int64                        { return s.c.Lagging() }
func (s *WindowStore[K, V]) Unflushed() int64                      { return s.c.Unflushed() }
func (s *WindowStore[K, V]) Trim()                                 { s.c.Trim() }
func (s *WindowStore[K, V]) Prefetcher() Prefetcher                { return s.c.Prefetcher() }
func (s *WindowStore[K, V]) Raw() RawView                          { return s.c.Raw() }
func (s *WindowStore[K, V]) Kind() string                          { return s.c.Kind() }
func (s *WindowStore[K, V]) Serdes() string                        { return s.c.Serdes() }
func (s *WindowStore[K, V]) Resume(observed int64)                 { s.c.Resume(observed) }
func (s *WindowStore[K, V]) Refused() int64                        { return s.c.Refused() }

func (s *SessionStore[K, V]) Seal() (*WriteBuffer, error)           { return s.c.Seal() }
func (s *SessionStore[K, V]) Commit(l *WriteBuffer, h Header) error { return s.c.Commit(l, h) }
func (s *SessionStore[K, V]) Discard()                              { s.c.Discard() }
func (s *SessionStore[K, V]) Flush() error                          { return s.c.Flush() }
func (s *SessionStore[K, V]) Apply() error                          { return s.c.Apply() }
func (s *SessionStore[K, V]) Close() error                          { return s.c.Close() }
func (s *SessionStore[K, V]) Restore(recs []Change, h Header) error { return s.c.Restore(recs, h) }
func (s *SessionStore[K, V]) Restored() error                       { return s.c.Restored() }
func (s *SessionStore[K, V]) Follow(observed int64)                 { s.c.Follow(observed) }
func (s *SessionStore[K, V]) Bytes() (dirty, cached int64)          { return s.c.Bytes() }
func (s *SessionStore[K, V]) Shrink(target int64)                   { s.c.Shrink(target) }
func (s *SessionStore[K, V]) Misses() Misses                        { return s.c.Misses() }
func (s *SessionStore[K, V]) Dirty() int                            { return s.c.Dirty() }
func (s *SessionStore[K, V]) Lagging() int64                        { return s.c.Lagging() }
func (s *SessionStore[K, V]) Unflushed() int64                      { return s.c.Unflushed() }
func (s *SessionStore[K, V]) Trim()                                 { s.c.Trim() }
func (s *SessionStore[K, V]) Prefetcher() Prefetcher                { return s.c.Prefetcher() }
func (s *SessionStore[K, V]) Raw() RawView                          { return s.c.Raw() }
func (s *SessionStore[K, V]) Kind() string                          { return s.c.Kind() }
func (s *SessionStore[K, V]) Serdes() string                        { return s.c.Serdes() }
func (s *SessionStore[K, V]) Resume(observed int64)                 { s.c.Resume(observed) }
func (s *SessionStore[K, V]) Refused() int64                        { return s.c.Refused() }

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
)

// A Store is a typed store of any kind, as the DSL's operators use it.
type Store interface {
	// Name is the store's name, unique in its application.
	Name() string

	core() Core
	// on returns a typed store on c, of the same kind and types as the receiver. It returns nil if c has another kind
	// or other types. It does not use the receiver's value.
	on(c Core) Store
}

// CoreOf returns the core of s.
func CoreOf(s Store) Core { return s.core() }

// Bind attaches the public wrapper of s, which package state gives to users, to the [Core] of s. It returns that Core.
func Bind(s Store, public any) Core {
	c := s.core()
	*c.bound() = public
	return c
}

// Bound returns the value that [Bind] has attached to c. It panics if that is not an S.
func Bound[S any](c Core) S {
	s, ok := (*c.bound()).(S)
	if !ok {
		panic(otherTypes(c))
	}
	return s
}

// As returns a typed store on c. ok is false if S is another kind of store, or has other types.
func As[S Store](c Core) (s S, ok bool) {
	s, ok = s.on(c).(S)
	return s, ok
}

// Typed is [As] for a caller that knows the types.
func Typed[S Store](c Core) S {
	s, ok := As[S](c)
	if !ok {
		panic(otherTypes(c))
	}
	return s
}

func otherTypes(c Core) string {
	return fmt.Sprintf("state: store %s is accessed as the wrong kind of store, or with the wrong key or value type", c.Name())
}

// A Core is a store without its types, as the engine drives it. It belongs to one worker. Other goroutines may read
// only its committed view.
//
// The open buffer collects the changes between two commits. A change passes through these stages:
//
//	Set -> open buffer -> Seal -> sealed buffer -> Commit -> committed buffer -> backing store
//	           \------------ Discard -------/
type Core interface {
	// Name is the store's name, unique in its application.
	Name() string
	// Kind is the kind of store: "keyvalue", "window", "session", "list".
	Kind() string
	// Serdes returns the format fingerprint for a [Header]. The fingerprint names the encodings of keys and values.
	Serdes() string

	// Dirty returns the number of keys that the open buffer has changed.
	Dirty() int
	// Seal freezes the open buffer: it encodes each changed key once, and returns the result, or nil if nothing
	// changed. Values stay decoded in the cache. After an error, the open buffer is unchanged.
	Seal() (*WriteBuffer, error)
	// Commit reports that the changelog has acknowledged the buffer l, up to h.Position. It must be the oldest
	// uncommitted buffer. The store writes l and h to the backing store, possibly later and merged with other buffers.
	// If l is nil, only the header advances.
	Commit(l *WriteBuffer, h Header) error
	// Discard drops the open buffer and all uncommitted ones, with every decoded value that they touched. The store is
	// then as it was after the last Commit.
	Discard()
	// Flush writes all committed buffers to the backing store and makes them durable.
	Flush() error
	// Apply is Flush, but does not wait until the write buffers are durable.
	Apply() error
	// Checkpoint is [BackingStore.Checkpoint]. It is safe for concurrent use.
	Checkpoint(dir string) error
	// Unflushed returns about how many committed bytes are not durable yet, and would have to be restored after a
	// crash.
	Unflushed() int64

	// Restore applies changelog records, in order. It is called before any other use of the store. h.Position is the
	// offset after the records. It retains none of their slices.
	Restore(recs []Change, h Header) error
	// Follow makes the store a standby, whose restore may go on indefinitely. Call it before the first Restore, and
	// again whenever the observed event time advances. Restored records wait in memory, and Apply and Flush write them.
	// Each write deletes the rows that have expired at the observed time, even if the operator has not emitted them
	// yet. So the store must never be resumed at an earlier time. With [NoTime], no rows are deleted.
	Follow(observed int64)
	// Restored ends the restore, and the store may be used. The last restored records may still be loading in the
	// background. The next call that changes the backing store, such as Flush or Close, waits for that load and returns
	// its error.
	Restored() error

	// Bytes returns the memory of the open, sealed and committed buffers, and the memory of the caches, which Shrink
	// can free. The size of values that are not encoded yet is estimated.
	Bytes() (dirty, cached int64)
	// Lagging returns the memory of the committed buffers that are not in the backing store yet. It is included in the
	// first result of Bytes.
	Lagging() int64
	// Misses returns the counts of cache misses since the store was opened.
	Misses() Misses
	// Shrink evicts unchanged cache entries until the caches take no more than about target bytes.
	Shrink(target int64)
	// Trim evicts entries if the [Budget] is tight and the store exceeds its share, because other stores have grown. A
	// store that gets new keys does this by itself.
	Trim()
	// Close writes the committed buffers to the backing store, drops the others, and frees the memory. The backing
	// store stays open: its DB closes it and makes it durable.
	Close() error

	bound() *any
}

// A Change is one record of a changelog.
type Change struct {
	Key, Value []byte // a nil Value is a tombstone
	Timestamp  int64  // of the record and of its value, in ms since the Unix epoch
}

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
)

// A Store is a store of any kind, with the types of its keys and values, as the steps of a topology use it.
type Store interface {
	// Name is the store's name, unique in its application.
	Name() string

	core() Core
	// on returns a store of the same kind and types on c, or nil if c has others. It does not use its receiver.
	on(c Core) Store
}

// CoreOf returns the core of s.
func CoreOf(s Store) Core { return s.core() }

// Bind attaches public, the form of s that package state gives to users, to the core of s. It returns that core.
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
	return fmt.Sprintf("state: store %s is used with another kind or other types than it has", c.Name())
}

// A Core is a store as the engine drives it, without types. It belongs to one
// worker; only the committed view, which each kind gives in its own way, may be
// read by other goroutines.
//
// The life of a change:
//
//	Set -> open layer -> Seal -> sealed layer -> Commit -> committed layer -> base
//	           \------------ Discard ------/
type Core interface {
	// Name is the store's name, unique in its application.
	Name() string
	// Kind is the kind of store: "keyvalue", "window", "session", "list".
	Kind() string
	// Serdes names the encodings of key and value: the fingerprint in a [Header].
	Serdes() string

	// Dirty returns the number of keys that the open layer has changed.
	Dirty() int
	// Seal ends the open layer: every changed key is encoded once, and stands
	// in the layer that is returned. Nil if nothing changed. Values stay
	// decoded in the cache. After an error the open layer is as it was.
	Seal() (*Layer, error)
	// Commit says that l, the oldest layer that is sealed and not committed, is
	// acknowledged in the changelog up to h.Position. The store hands it to the
	// base with h, perhaps later together with others. It may be nil, which only
	// moves the header on.
	Commit(l *Layer, h Header) error
	// Discard drops the open layer and all sealed ones that are not committed, with
	// every decoded value that they touched: the store is as after the last Commit.
	Discard()
	// Flush hands all committed layers to the base and makes them durable.
	Flush() error
	// Apply is Flush, but does not wait until the layers are durable.
	Apply() error
	// Checkpoint copies the DB of the base, as [Base] does. Any goroutine may call it.
	Checkpoint(dir string) error
	// Unflushed is about how many committed bytes are not durable yet: what would
	// have to be restored after a crash.
	Unflushed() int64

	// Restore folds changelog records, in their order, into the base: at the start,
	// before any use of the store. h.Position is that after them. No slice of recs
	// is kept.
	Restore(recs []Change, h Header) error
	// Follow makes the restore one that may go on for any time, as that of a standby does. It is called before the first
	// Restore, and again as the time goes on. Until Restored, the records wait for the base
	// as committed layers do; Apply and Flush hand them over. Rows that have expired at the observed time leave the base
	// then, even those that wait for Release: the store must never be resumed at an earlier time. With [NoTime] all stay.
	Follow(observed int64)
	// Restored ends the restore: the store may be used. Much of what was restored last
	// is handed to the base beside that; the next call that changes the base waits for
	// it, as Flush and Close do, and gives its error.
	Restored() error

	// Bytes is the memory of the open, sealed and committed layers, and that of
	// clean entries, which Shrink can free. Values that are not encoded yet are estimated.
	Bytes() (dirty, cached int64)
	// Lagging returns the part of the dirty Bytes that is committed and waits for the base.
	Lagging() int64
	// Misses returns the counts since the store was opened.
	Misses() Misses
	// Shrink evicts clean entries until they take no more than about target bytes.
	Shrink(target int64)
	// Trim evicts entries if the [Budget] is crowded and the store has more than its share, because others have grown. A store
	// that gets new keys does so by itself.
	Trim()
	// Close hands committed layers to the base, drops the others and frees the
	// memory. The base stays open: it is closed, and made durable, by its DB.
	Close() error

	bound() *any
}

// A Change is one record of a changelog.
type Change struct {
	Key, Value []byte // Value nil: a tombstone
	Timestamp  int64  // ms since the Unix epoch: the record's, and the value's
}

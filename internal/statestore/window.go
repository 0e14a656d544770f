// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"reflect"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/serde"
)

// A WindowStore holds the latest value of each key and window start, with its timestamp. With Duplicates it holds every
// value. Rows expire: see [Timed]. Neither the caller nor a reader may modify a value after it is stored.
//
// It belongs to one worker, except for the view that Committed returns.
type WindowStore[K, V any] struct {
	c    *WindowCore
	keys typedKeys[K]
}

// OpenWindow opens the store with the given name on base, like [NewKeyValueCore].
func OpenWindow[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], w WindowOptions, base BackingStore, opt Options) *WindowStore[K, V] {
	return Typed[*WindowStore[K, V]](newWindowCore(name, CodecOf(keys), CodecOf(values), slab.TypeOf[typedRow[V]](), w, base, opt))
}

func (s *WindowStore[K, V]) core() Core { return s.c }

func (*WindowStore[K, V]) on(c Core) Store {
	kind, ok := c.(interface{ windows() *WindowCore })
	if !ok {
		return nil
	}
	core := kind.windows()
	if !core.has(reflect.TypeFor[K](), reflect.TypeFor[V]()) {
		return nil
	}
	return &WindowStore[K, V]{core, typedKeys[K]{c: &core.core}}
}

// Name implements [Store].
func (s *WindowStore[K, V]) Name() string { return s.c.name }

// Options returns the options that the store was opened with.
func (s *WindowStore[K, V]) Options() WindowOptions { return s.c.options }

// ExpectScans says that the user may scan the store, and changes it only by Put and Delete while a scan is open. Scans
// then copy the open buffer in pages (core_snapshot.go).
func (s *WindowStore[K, V]) ExpectScans() { s.c.expectsScans = true }

// ObservedTime is [Timed.ObservedTime].
func (s *WindowStore[K, V]) ObservedTime() int64 { return s.c.ObservedTime() }

// Observe is [Timed.Observe].
func (s *WindowStore[K, V]) Observe(t int64) { s.c.Observe(t) }

// Set sets the row of c, which Cell returned, to v. If v is null, it removes the row. If the row has expired, Set only
// counts the rejection and returns false.
func (s *WindowStore[K, V]) Set(c *Cell[V], v V, timestamp int64) bool {
	e := (*entry)(&c.cellHead)
	if !s.c.admit(e) {
		return false
	}
	c.Value = v
	s.c.set(e, timestamp)
	return true
}

// Unset removes the row of c, which Cell returned. It returns false if the row has expired. The
// changelog gets a tombstone with the timestamp, even if there was no value.
func (s *WindowStore[K, V]) Unset(c *Cell[V], timestamp int64) bool {
	return s.c.remove((*entry)(&c.cellHead), timestamp)
}

// OldOf returns the value that the row of c had at the last Seal, when the open buffer began. For an unchanged row that
// is the value of c. c stays valid.
func (s *WindowStore[K, V]) OldOf(c *Cell[V]) (v V, timestamp int64, ok bool, err error) {
	old, timestamp, ok, err := s.c.oldOf((*entry)(&c.cellHead))
	return *slab.As[V](old), timestamp, ok, err
}

// Cell returns the cell of the row of key and start. If the row is not in the cache, its value is read from the write
// buffers and the backing store. Cell allocates nothing for a row in the cache. The cell is valid until the next call
// on the store. The cell of an expired row is empty, and Set rejects it. Not for stores with Duplicates.
func (s *WindowStore[K, V]) Cell(key K, start int64) (*Cell[V], error) {
	k, err := s.keys.encode(key)
	e, err := s.c.cellOf(k, err, start)
	return cellAt[V](e), err
}

// Slice is Cell for the row that counts for the windows that start from first to last. They differ only in a store with
// [WindowOptions.Merge].
func (s *WindowStore[K, V]) Slice(key K, first, last int64) (*Cell[V], error) {
	k, err := s.keys.encode(key)
	s.c.recent = s.c.sliceOf(first, last)
	e, err := s.c.sliceCell(k, err, s.c.recent)
	return cellAt[V](e), err
}

// Get returns the value of the row of key and start. ok is false if there is none. Not for stores with
// Duplicates.
func (s *WindowStore[K, V]) Get(key K, start int64) (v V, timestamp int64, ok bool, err error) {
	k, err := s.keys.encode(key)
	value, timestamp, ok, err := s.c.get(s.c.cellOf(k, err, start))
	return *slab.As[V](value), timestamp, ok, err
}

// CellIfAny is Cell for a row that rarely exists. If there is none, it returns nil without caching the absence, and
// other cells stay valid. Not for stores with Duplicates.
func (s *WindowStore[K, V]) CellIfAny(key K, start int64) (*Cell[V], error) {
	k, err := s.keys.encode(key)
	e, err := s.c.existing(k, err, start)
	return cellAt[V](e), err
}

// Put sets the row of key and start to v without reading its old value. With Duplicates it adds a row.
// If v is the null of its type, Put removes the row, or with Duplicates does nothing. It returns false
// if the row has expired.
func (s *WindowStore[K, V]) Put(key K, start int64, v V, timestamp int64) (bool, error) {
	k, err := s.keys.encode(key)
	*slab.As[V](s.c.passed) = v
	return s.c.put(k, err, start, timestamp)
}

// Delete removes the row of key and start without reading its old value. With Duplicates it scans for
// all such rows. It returns false if they have expired.
func (s *WindowStore[K, V]) Delete(key K, start, timestamp int64) (bool, error) {
	k, err := s.keys.encode(key)
	return s.c.delete(k, err, start, timestamp)
}

// EachDirty calls fn for each row that the open buffer has changed, in order of the first change, until fn fails. Rows
// that have expired since are included. c is valid during the call. fn calls no method of the store except OldOf.
func (s *WindowStore[K, V]) EachDirty(fn func(key K, start int64, c *Cell[V]) error) error {
	return s.c.eachDirtyRow(func(k []byte, start, _ int64, e *entry) error {
		key, err := s.keys.decode(k)
		if err != nil {
			return err
		}
		return fn(key, start, cellAt[V](e))
	})
}

// Released sets the time up to which Release had returned all rows before the store was opened, or [NoTime] if it never
// ran. A store with UntilReleased needs this call before any other use.
func (s *WindowStore[K, V]) Released(t int64) { s.c.Released(t) }

// NextRelease returns a time before which no row waits for Release, math.MaxInt64 if none does.
func (s *WindowStore[K, V]) NextRelease() int64 { return s.c.NextRelease() }

// Await registers the new row of key and start, so that Release finds it. It is for stores with UntilReleased. Cells
// stay valid.
func (s *WindowStore[K, V]) Await(key K, start int64) error { return s.AwaitSlice(key, start, start) }

// AwaitSlice is Await for a row of [WindowStore.Slice]. Its first window must not have been released.
func (s *WindowStore[K, V]) AwaitSlice(key K, first, last int64) error {
	k, err := s.keys.encode(key)
	return s.c.awaitSlice(k, err, first, last)
}

// Release calls fn once for each window whose start is not after to, until fn fails. These rows may expire
// from then on. It is for stores with UntilReleased. fn must not change the store.
func (s *WindowStore[K, V]) Release(to int64, fn func(key K, start int64, v V, timestamp int64) error) error {
	return s.c.release(to, s.decoding(fn))
}

// OnMergeFailure sets the function that Release calls for a window whose slices cannot be merged, in place of fn.
// Default: Release returns the error.
func (s *WindowStore[K, V]) OnMergeFailure(fn func(error) error) { s.c.mergeFailed = fn }

// EachWindow calls fn for each window, in the order of All, until fn fails. Unlike All, it merges slices.
func (s *WindowStore[K, V]) EachWindow(fn func(key K, start int64, v V, timestamp int64) error) error {
	return s.c.eachWindow(s.decoding(fn))
}

func (s *WindowStore[K, V]) decoding(fn func(key K, start int64, v V, timestamp int64) error) releaser {
	return func(k []byte, start, _ int64, v slab.Ref, timestamp int64) error {
		key, err := s.keys.decode(k)
		if err != nil {
			return err
		}
		return fn(key, start, *slab.As[V](v), timestamp)
	}
}

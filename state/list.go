// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A Lists is the handle of a list store: its name and its serdes. Declare it once, and use it in the topology and in tests.
// It is immutable and cheap to copy.
type Lists[K, V any] struct{ handle }

// List returns the handle of the list store with the given name. Default serdes: [serde.ForKey] and [serde.For].
func List[K, V any](name string) Lists[K, V] {
	return Lists[K, V]{define(name, statestore.TypeOf[K](), statestore.TypeOf[V](),
		func(keys, values serdecore.Untyped, base statestore.BackingStore, opt statestore.Options) statestore.Core {
			s := statestore.OpenList(name, serdeconv.Restore[K](keys), serdeconv.Restore[V](values), base, opt)
			return statestore.Bind(s, (*ListStore[K, V])(s))
		})}
}

// Name returns the name of the store.
func (h Lists[K, V]) Name() string { return nameOf(h.handle) }

// Keys returns a copy of h that uses s for keys.
func (h Lists[K, V]) Keys(s serde.Serde[K]) Lists[K, V] {
	return Lists[K, V]{withKeys(h.handle, serdeconv.Erase(s))}
}

// Values returns a copy of h that uses s for values.
func (h Lists[K, V]) Values(s serde.Serde[V]) Lists[K, V] {
	return Lists[K, V]{withValues(h.handle, serdeconv.Erase(s))}
}

func (Lists[K, V]) declares(*ListStore[K, V]) {}

// A ListStore holds a list of values for each key, each value with a timestamp. Values are appended at the end and dropped from
// the front. Each value is stored separately, so Append and Len do not get slower as a list grows. The package comment has the
// rules for all stores.
type ListStore[K, V any] statestore.ListStore[K, V]

func (*ListStore[K, V]) isStore() {}

// Name returns the name of the store.
func (s *ListStore[K, V]) Name() string { return (*statestore.ListStore[K, V])(s).Name() }

// Append adds v to the end of the list of key.
func (s *ListStore[K, V]) Append(key K, v V, timestamp int64) error {
	return (*statestore.ListStore[K, V])(s).Append(key, v, timestamp)
}

// Len returns the number of values in the list of key.
func (s *ListStore[K, V]) Len(key K) (int, error) {
	return (*statestore.ListStore[K, V])(s).Len(key)
}

// At returns the value at index i of the list of key. The first index is 0. ok is false if i is out of range.
func (s *ListStore[K, V]) At(key K, i int) (v V, timestamp int64, ok bool, err error) {
	v, timestamp, ok, err = (*statestore.ListStore[K, V])(s).At(key, i)
	return // a bare return keeps the method small enough to be inlined
}

// Each calls fn for each value in the list of key, in order, and stops at the first error. fn must not use the store.
func (s *ListStore[K, V]) Each(key K, fn func(v V, timestamp int64) error) error {
	return (*statestore.ListStore[K, V])(s).Each(key, fn)
}

// DropFront deletes the first n values of the list of key, or all if there are fewer, without reading them. The tombstones in
// the changelog get the timestamp of the value that was appended last.
func (s *ListStore[K, V]) DropFront(key K, n int) error {
	return (*statestore.ListStore[K, V])(s).DropFront(key, n)
}

// Clear deletes the list of key.
func (s *ListStore[K, V]) Clear(key K) error {
	return (*statestore.ListStore[K, V])(s).Clear(key)
}

// EachKey calls fn with each key and the length of its list, in the order of the encoded keys, and stops at the first error.
// It reads the whole store.
func (s *ListStore[K, V]) EachKey(fn func(key K, n int) error) error {
	return (*statestore.ListStore[K, V])(s).EachKey(fn)
}

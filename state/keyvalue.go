// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A KV is the handle of a key-value store: its name and its serdes. Declare it once, and use it in the topology and in tests.
// It is immutable and cheap to copy.
type KV[K, V any] struct{ handle }

// KeyValue returns the handle of the key-value store with the given name. Default serdes: [serde.ForKey] and [serde.For].
func KeyValue[K, V any](name string) KV[K, V] {
	return KV[K, V]{define(name, statestore.TypeOf[K](), statestore.TypeOf[V](),
		func(keys, values serdecore.Untyped, base statestore.BackingStore, opt statestore.Options) statestore.Core {
			s := statestore.OpenKeyValue(name, serdeconv.Restore[K](keys), serdeconv.Restore[V](values), base, opt)
			s.ExpectScans()
			return statestore.Bind(s, (*KeyValueStore[K, V])(s))
		})}
}

// Name returns the name of the store.
func (h KV[K, V]) Name() string { return nameOf(h.handle) }

// Keys returns a copy of h that uses s for keys.
func (h KV[K, V]) Keys(s serde.Serde[K]) KV[K, V] {
	return KV[K, V]{withKeys(h.handle, serdeconv.Erase(s))}
}

// Values returns a copy of h that uses s for values.
func (h KV[K, V]) Values(s serde.Serde[V]) KV[K, V] {
	return KV[K, V]{withValues(h.handle, serdeconv.Erase(s))}
}

func (KV[K, V]) declares(*KeyValueStore[K, V]) {}

// A KeyValueStore holds the latest value of each key, with its timestamp. The package comment has the rules for all stores.
type KeyValueStore[K, V any] statestore.KeyValueStore[K, V]

func (*KeyValueStore[K, V]) isStore() {}

// Name returns the name of the store.
func (s *KeyValueStore[K, V]) Name() string { return (*statestore.KeyValueStore[K, V])(s).Name() }

// Get returns the value of key and its timestamp. ok is false if the key has no value.
func (s *KeyValueStore[K, V]) Get(key K) (v V, timestamp int64, ok bool, err error) {
	v, timestamp, ok, err = (*statestore.KeyValueStore[K, V])(s).Get(key)
	return // a bare return keeps the method small enough to be inlined
}

// Put sets key to v, without reading the old value. If v represents null, Put deletes the key.
func (s *KeyValueStore[K, V]) Put(key K, v V, timestamp int64) error {
	return (*statestore.KeyValueStore[K, V])(s).Put(key, v, timestamp)
}

// Delete deletes key, without reading the old value. The tombstone in the changelog gets the timestamp.
func (s *KeyValueStore[K, V]) Delete(key K, timestamp int64) error {
	return (*statestore.KeyValueStore[K, V])(s).Delete(key, timestamp)
}

// Prefetch loads those of the keys that are not cached, with one read of the backend.
func (s *KeyValueStore[K, V]) Prefetch(keys []K) error {
	return (*statestore.KeyValueStore[K, V])(s).Prefetch(keys)
}

// ExpectChurn is a hint that keys are short-lived. A key that is added and deleted between two commits then frees its
// memory early. Call ExpectChurn before the first change, and Get a new key before you Put it, so that the store knows
// that the key is new.
func (s *KeyValueStore[K, V]) ExpectChurn() { (*statestore.KeyValueStore[K, V])(s).ExpectChurn() }

// All scans the whole store. See [KeyValueStore.Range].
func (s *KeyValueStore[K, V]) All(o Order) *Scan[K, V] {
	return (*Scan[K, V])((*statestore.KeyValueStore[K, V])(s).All(statestore.Order(o)))
}

// Range scans the keys between from and to, inclusive. An absent bound leaves that end open.
//
// Numbers, times and strings are in their natural order, and other keys in the order of their encodings. If the encoding does
// not preserve the order of the keys, as with JSON and most structs, a scan with a bound fails with [ErrUnordered].
//
// Windowed keys are ordered by key, then by window. If two keys differ only in trailing zero bytes, such as "a" and
// "a\x00", their rows are stored out of order. Range sorts up to 16,384 such rows. With more, it fails with
// ErrUnordered rather than skip a row. Prefix can still read them, in their stored order.
//
// A scan has to step over the deleted keys between its bounds. Once that has become expensive, the store keeps its
// existing rows sorted in memory, and scans read only those. The rows must fit in an eighth of the store's cache.
func (s *KeyValueStore[K, V]) Range(from, to opt.V[K], o Order) *Scan[K, V] {
	return (*Scan[K, V])((*statestore.KeyValueStore[K, V])(s).Range(from, to, statestore.Order(o)))
}

// First is like Range, but returns at most n rows. It is cheaper than a Range that ends early if the loop changes keys
// that lie ahead of the scan: Range then copies all its keys that have changed since the last commit.
func (s *KeyValueStore[K, V]) First(n int, from, to opt.V[K], o Order) *Scan[K, V] {
	return (*Scan[K, V])((*statestore.KeyValueStore[K, V])(s).First(n, from, to, statestore.Order(o)))
}

// Prefix scans the keys whose encodings begin with prefix, in the order of their encodings.
func (s *KeyValueStore[K, V]) Prefix(prefix []byte, o Order) *Scan[K, V] {
	return (*Scan[K, V])((*statestore.KeyValueStore[K, V])(s).Prefix(prefix, statestore.Order(o)))
}

// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// WindowOptions configure a window store.
type WindowOptions struct {
	// Size is the length of a window in milliseconds. The store does not enforce it, but it is part of the store's format
	// fingerprint. Default: 0.
	Size int64
	// Retention is how long rows are kept, in milliseconds. A row expires once [WindowStore.ObservedTime] is at least
	// Retention after the start of its window. Default: 0, rows never expire.
	Retention int64
	// Duplicates allows several rows with the same key and start. They are kept in the order in which they were put.
	// Default: false.
	Duplicates bool
	// ByTime sorts rows by start, then by key. That speeds up FetchAll for a time range, but Fetch then has to read the rows
	// of all keys in its range. Default: false, rows are sorted by time segment, key and start.
	ByTime bool
	// Listed caches the recent rows of each key together, for an operator that calls Fetch for each record. Duplicates implies
	// it. It does not affect stored data. Default: false, the store enables this cache at a commit once Fetch is frequent.
	Listed bool
}

func (o WindowOptions) internal() statestore.WindowOptions {
	return statestore.WindowOptions{Size: o.Size, Retention: o.Retention, Duplicates: o.Duplicates, ByTime: o.ByTime, Listed: o.Listed}
}

// A Windows is the handle of a window store: its name and its serdes. Declare it once, and use it in the topology and in tests.
// It is immutable and cheap to copy.
type Windows[K, V any] struct{ handle }

// Window returns the handle of the window store with the given name. Default serdes: [serde.ForKey] and [serde.For].
func Window[K, V any](name string, o WindowOptions) Windows[K, V] {
	return Windows[K, V]{define(name, statestore.TypeOf[K](), statestore.TypeOf[V](),
		func(keys, values serdecore.Untyped, base statestore.BackingStore, opt statestore.Options) statestore.Core {
			s := statestore.OpenWindow(name, serdeconv.Restore[K](keys), serdeconv.Restore[V](values), o.internal(), base, opt)
			s.ExpectScans()
			return statestore.Bind(s, (*WindowStore[K, V])(s))
		})}
}

// Name returns the name of the store.
func (h Windows[K, V]) Name() string { return nameOf(h.handle) }

// Keys returns a copy of h that uses s for keys.
func (h Windows[K, V]) Keys(s serde.Serde[K]) Windows[K, V] {
	return Windows[K, V]{withKeys(h.handle, serdeconv.Erase(s))}
}

// Values returns a copy of h that uses s for values.
func (h Windows[K, V]) Values(s serde.Serde[V]) Windows[K, V] {
	return Windows[K, V]{withValues(h.handle, serdeconv.Erase(s))}
}

func (Windows[K, V]) declares(*WindowStore[K, V]) {}

// A WindowStore holds the latest value of each pair of key and window start, with its timestamp. With
// [WindowOptions.Duplicates], it holds all values of the pair. Rows expire after [WindowOptions.Retention]. The package comment
// has the rules for all stores.
type WindowStore[K, V any] statestore.WindowStore[K, V]

func (*WindowStore[K, V]) isStore() {}

// Name returns the name of the store.
func (s *WindowStore[K, V]) Name() string { return (*statestore.WindowStore[K, V])(s).Name() }

// Get returns the value of key in the window that begins at start. ok is false if there is none. Do not call it on a store
// with Duplicates.
func (s *WindowStore[K, V]) Get(key K, start int64) (v V, timestamp int64, ok bool, err error) {
	v, timestamp, ok, err = (*statestore.WindowStore[K, V])(s).Get(key, start)
	return // a bare return keeps the method small enough to be inlined
}

// Put sets the value of key in the window that begins at start, without reading the old value. If v represents null, Put
// deletes the row. With Duplicates, Put adds a row and ignores a null. It returns false if the window has expired.
func (s *WindowStore[K, V]) Put(key K, start int64, v V, timestamp int64) (bool, error) {
	return (*statestore.WindowStore[K, V])(s).Put(key, start, v, timestamp)
}

// Delete deletes the row of key in the window that begins at start. With Duplicates, it scans for all such rows and deletes
// them. It returns false if the window has expired.
func (s *WindowStore[K, V]) Delete(key K, start, timestamp int64) (bool, error) {
	return (*statestore.WindowStore[K, V])(s).Delete(key, start, timestamp)
}

// Fetch scans the rows of key whose start is between from and to, inclusive, in order of start. Duplicates are in the order in
// which they were put. If the store is Listed or often fetched, up to 256 recent rows come from memory, at a tenth of the cost.
func (s *WindowStore[K, V]) Fetch(key K, from, to int64, o Order) *WindowScan[K, V] {
	return (*WindowScan[K, V])((*statestore.WindowStore[K, V])(s).Fetch(key, from, to, statestore.Order(o)))
}

// FetchAll scans the rows of all keys whose start is between from and to, inclusive. They are sorted by time segment, encoded
// key and start, as in Kafka Streams on RocksDB. A segment is half the retention, but at least one minute. With ByTime, they
// are sorted by start and encoded key.
func (s *WindowStore[K, V]) FetchAll(from, to int64, o Order) *WindowScan[K, V] {
	return (*WindowScan[K, V])((*statestore.WindowStore[K, V])(s).FetchAll(from, to, statestore.Order(o)))
}

// FetchRange is like FetchAll, for the keys between first and last, inclusive. An absent bound leaves that end open. Keys
// compare as in [KeyValueStore.Range].
func (s *WindowStore[K, V]) FetchRange(first, last opt.V[K], from, to int64, o Order) *WindowScan[K, V] {
	return (*WindowScan[K, V])((*statestore.WindowStore[K, V])(s).FetchRange(first, last, from, to, statestore.Order(o)))
}

// All scans the whole store, in the order of FetchAll.
func (s *WindowStore[K, V]) All(o Order) *WindowScan[K, V] {
	return (*WindowScan[K, V])((*statestore.WindowStore[K, V])(s).All(statestore.Order(o)))
}

// ObservedTime returns the highest time that the store has seen. Rows expire relative to this time.
func (s *WindowStore[K, V]) ObservedTime() int64 {
	return (*statestore.WindowStore[K, V])(s).ObservedTime()
}

// Observe advances the observed time to t, if t is later.
func (s *WindowStore[K, V]) Observe(t int64) {
	(*statestore.WindowStore[K, V])(s).Observe(t)
}

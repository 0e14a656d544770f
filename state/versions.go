// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"
	"time"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A Versioned is the handle of a versioned store: its name, its serdes and the length of its history. Add it to a topology with
// processor.AddVersions. It is immutable and cheap to copy.
type Versioned[K, V any] struct{ handle }

// Versions returns the handle of the versioned store with the given name. The store keeps earlier values for the given
// duration, in a second store called <name>-history. Default serdes: [serde.ForKey] and [serde.For].
func Versions[K, V any](name string, history time.Duration) Versioned[K, V] {
	d := statestore.DefinitionOf(KeyValue[K, V](name).handle)
	d.History = history
	return Versioned[K, V]{d.Handle()}
}

// Name returns the name of the store.
func (h Versioned[K, V]) Name() string { return nameOf(h.handle) }

// Keys returns a copy of h that uses s for keys.
func (h Versioned[K, V]) Keys(s serde.Serde[K]) Versioned[K, V] {
	return Versioned[K, V]{withKeys(h.handle, serdeconv.Erase(s))}
}

// Values returns a copy of h that uses s for values.
func (h Versioned[K, V]) Values(s serde.Serde[V]) Versioned[K, V] {
	return Versioned[K, V]{withValues(h.handle, serdeconv.Erase(s))}
}

// History returns how long earlier values are kept.
func (h Versioned[K, V]) History() time.Duration { return statestore.DefinitionOf(h.handle).History }

// Latest returns the handle of the key-value store that holds the latest values. It has the name of the versioned store.
func (h Versioned[K, V]) Latest() KV[K, V] { return KV[K, V](h) }

// A VersionedStore holds the latest value of each key, and its earlier values for the duration of the history. Values
// may be put in any order of time. The history is measured back from the highest timestamp that the store has seen. A
// value from before the history is rejected, even if its key has no later value. The package comment has the rules for
// all stores.
type VersionedStore[K, V any] statestore.VersionedStore[K, V]

// A Version is a value and the interval in which it is valid.
type Version[V any] struct {
	Value    V
	From, To int64 // From is inclusive. To is exclusive, and is Latest if no later value is known.
}

// Latest is the end of the interval of a value that is still valid.
const Latest = math.MaxInt64

// Get returns the latest value of key. ok is false if there is none.
func (s *VersionedStore[K, V]) Get(key K) (v Version[V], ok bool, err error) {
	return s.GetAsOf(key, Latest)
}

// GetAsOf returns the value that key had at the given time. ok is false if it had none, or if the time is before the history.
func (s *VersionedStore[K, V]) GetAsOf(key K, at int64) (v Version[V], ok bool, err error) {
	found, ok, err := (*statestore.VersionedStore[K, V])(s).GetAsOf(key, at)
	return Version[V](found), ok, err
}

// Delete ends the validity of the value that key has at the given time, and returns that value. ok is false if there was none.
func (s *VersionedStore[K, V]) Delete(key K, at int64) (v Version[V], ok bool, err error) {
	found, ok, err := (*statestore.VersionedStore[K, V])(s).Delete(key, at)
	return Version[V](found), ok, err
}

// Put sets the value of key from the given time until the time of its next value. It returns the time of that next
// value, or [Latest] if there is none. The result kept is false if v is rejected because it is older than the history.
func (s *VersionedStore[K, V]) Put(key K, v V, from int64) (to int64, kept bool, err error) {
	return (*statestore.VersionedStore[K, V])(s).Put(key, v, from)
}

// ChangedAfter reports whether key was set or deleted after the given time, which must be within the history.
func (s *VersionedStore[K, V]) ChangedAfter(key K, at int64) (bool, error) {
	return (*statestore.VersionedStore[K, V])(s).ChangedAfter(key, at)
}

// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"

	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/internal/rowcache"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A globalStore has the rows of a global table. One goroutine writes it, and all tasks read what is committed. The cache of
// the embedded store would serve only the writer, so its memory goes to one that the tasks share.
type globalStore[K, V any] struct {
	*state.KeyValueStore[K, V]
	keys    serde.Serde[K]
	values  serde.Serde[V]
	cache   *rowcache.Cache[globalRow[V]]
	decoded bool // the cache has values, not their bytes: a joiner cannot change them
}

// A globalRow is a cached row, or the lack of one.
type globalRow[V any] struct {
	value     opt.V[V]
	timestamp int64
	encoded   []byte
}

func openGlobal[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], base state.Base, o state.Options) *globalStore[K, V] {
	return &globalStore[K, V]{
		KeyValueStore: state.OpenKeyValue(name, keys, values, base, o), keys: keys, values: values,
		cache: rowcache.New[globalRow[V]](), decoded: pointers.Immutable[V](),
	}
}

// Commit implements [state.Store].
func (s *globalStore[K, V]) Commit(l *state.Layer, h state.Header) error {
	err := s.KeyValueStore.Commit(l, h) // even after an error, readers may see the layer
	if l == nil {
		return err
	}
	s.cache.Forget(func(yield func([]byte) bool) {
		_ = l.Each(func(c state.Change) error { yield(c.Key); return nil }) // Forget takes all keys
	})
	s.Shrink(0)
	return err
}

// Unwrap returns the embedded store, for queries and the test driver.
func (s *globalStore[K, V]) Unwrap() state.Store { return s.KeyValueStore }

// Trim fits the cache to the keys in use, and to the store's share of the memory.
func (s *globalStore[K, V]) Trim() {
	s.cache.Fit(s.Reserve)
	s.Bytes() // tells the budget
}

// rows returns the lookup of one task.
func (s *globalStore[K, V]) rows() Rows[K, V] {
	encoded, read := []byte{}, s.read
	return func(key K) (none opt.V[V], _ int64, _ error) {
		b, err := s.keys.Append(encoded[:0], key)
		if err != nil {
			return none, 0, fmt.Errorf("store %s: encode key: %w", s.Name(), err)
		}
		encoded = b
		row, err := s.cache.Get(encoded, read)
		if err == nil && !s.decoded {
			err = s.decode(&row)
		}
		if err != nil {
			return none, 0, err
		}
		return row.value, row.timestamp, nil
	}
}

// read returns a committed row as it is cached, and the memory that it points to.
func (s *globalStore[K, V]) read(key []byte) (row globalRow[V], bytes int, err error) {
	row.encoded, row.timestamp, row.value.OK, err = s.Raw().Get(key)
	if bytes = cap(row.encoded); err == nil && s.decoded {
		err = s.decode(&row)
		row.encoded = nil
	}
	return row, bytes, err
}

func (s *globalStore[K, V]) decode(row *globalRow[V]) (err error) {
	if !row.value.OK {
		return nil
	}
	if row.value.Value, err = s.values.Decode(row.encoded); err != nil {
		return fmt.Errorf("store %s: decode value: %w", s.Name(), err)
	}
	return nil
}

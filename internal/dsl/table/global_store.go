// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"math"
	"reflect"

	"github.com/millrace/millrace/internal/dsl/rowcache"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A globalStore holds the rows of a global table. One goroutine writes it, and all tasks read its committed rows. The
// embedded store's own cache would serve only the writer, so a cache that the tasks share gets that memory instead.
type globalStore[K, V any] struct {
	*statestore.KeyValueCore
	raw     statestore.RawView
	keys    serde.Serde[K]
	values  serde.Serde[V]
	cache   *rowcache.Cache[globalRow[V]]
	decoded bool  // the cache holds decoded values, which is safe if V is immutable
	packing int64 // while rows are being packed (see Trim), the limit in bytes; otherwise 0
}

// A globalRow is a cached row, or the cached fact that there is none.
type globalRow[V any] struct {
	value     opt.V[V]
	timestamp int64
	encoded   []byte
}

func openGlobal[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], base statestore.BackingStore, o statestore.Options) *globalStore[K, V] {
	store := statestore.NewKeyValueCore(name, statestore.CodecOf(keys), statestore.CodecOf(values), base, o)
	s := &globalStore[K, V]{
		KeyValueCore: store, raw: store.Raw(), keys: keys, values: values,
		cache: rowcache.New[globalRow[V]](), decoded: pointers.Immutable(reflect.TypeFor[V]()),
	}
	if store.PackEarly() {
		s.packing = math.MaxInt64
	}
	return s
}

// Commit implements [statestore.Core].
func (s *globalStore[K, V]) Commit(l *statestore.WriteBuffer, h statestore.Header) error {
	err := s.KeyValueCore.Commit(l, h) // readers may see the writes even after an error
	if l == nil {
		return err
	}
	s.cache.Forget(func(yield func([]byte) bool) {
		_ = l.Each(func(c statestore.Change) error { yield(c.Key); return nil }) // Forget never stops early
	})
	s.Shrink(0)
	return err
}

// While the cache can still grow, a table is packed only if it needs at most packedPerCached times the cache's
// capacity. A larger table may have few rows in use.
const packedPerCached = 64

// Trim fits the cache to the keys in use and to the store's memory budget. If the cache is too small, Trim may pack the
// table: copy all its encoded rows into memory. Packed rows are smaller and faster to find, but each lookup decodes
// them. So if the cache holds decoded values, the table is packed only when the cache cannot grow.
func (s *globalStore[K, V]) Trim() {
	switch outgrown, enlarged := s.cache.Fit(s.Reserve); {
	case outgrown > 0 && !enlarged:
		s.packing = math.MaxInt64
	case outgrown > 0 && !s.decoded:
		s.packing = max(s.packing, packedPerCached*outgrown)
	}
	if s.packing > 0 && !s.PackView(s.packing) {
		s.packing = 0
	}
	s.Bytes() // updates the memory budget
}

// rows returns one task's lookup.
func (s *globalStore[K, V]) rows() Rows[K, V] {
	encoded, read := []byte{}, s.read
	return func(key K) (none opt.V[V], _ int64, _ error) {
		b, err := s.keys.Append(encoded[:0], key)
		if err != nil {
			return none, 0, fmt.Errorf("store %s: encode key: %w", s.Name(), err)
		}
		if encoded = b; !s.decoded {
			if value, timestamp, ok, known := s.raw.Packed(encoded); known {
				return s.decode(value, timestamp, ok)
			}
		}
		row, err := s.cache.Get(encoded, read)
		if err != nil {
			return none, 0, err
		}
		if s.decoded {
			return row.value, row.timestamp, nil
		}
		return s.decode(row.encoded, row.timestamp, row.value.OK)
	}
}

// read returns a committed row in its cached form, and the size of the memory that it points to.
func (s *globalStore[K, V]) read(key []byte) (row globalRow[V], bytes int, err error) {
	if !s.decoded {
		row.encoded, row.timestamp, row.value.OK, err = s.raw.Get(key)
		return row, cap(row.encoded), err
	}
	value, timestamp, ok, known := s.raw.Packed(key)
	if !known {
		value, timestamp, ok, err = s.raw.Get(key)
	}
	if err == nil {
		row.value, row.timestamp, err = s.decode(value, timestamp, ok)
	}
	return row, len(value), err
}

func (s *globalStore[K, V]) decode(value []byte, timestamp int64, ok bool) (row opt.V[V], _ int64, err error) {
	if !ok {
		return row, 0, nil
	}
	v, err := s.values.Decode(value)
	if err != nil {
		return row, 0, fmt.Errorf("store %s: decode value: %w", s.Name(), err)
	}
	return opt.Some(v), timestamp, nil
}

// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// A Row is a row of a table or store.
type Row[K, V any] struct {
	Key       K
	Value     V
	Timestamp int64 // of the value, ms since the Unix epoch
}

// Rows queries a key-value table or store. It is safe for concurrent use.
type Rows[K, V any] struct {
	source *source
	codec  *statestore.KeyValueStore[K, V] // an empty store, used only to encode and decode rows
}

// Table returns the query handle of t. The table must have a store: it is an aggregation, a table read from a topic, or
// a table with the option [ktable.Store].
func Table[K, V any](app *processor.App, t *ktable.KTable[K, V]) Rows[K, V] {
	s, codec := sourceOf[*statestore.KeyValueStore[K, V]](app, (*table.Table)(t).OwnStore(), "Windows or Sessions")
	return Rows[K, V]{s, codec}
}

// Global returns the query handle of a global table. Every instance has a full copy, so its queries are local.
func Global[K, V any](app *processor.App, t *ktable.GlobalTable[K, V]) Rows[K, V] {
	s, codec := sourceOf[*statestore.KeyValueStore[K, V]](app, (*table.Global)(t).OwnStore(), "Table")
	return Rows[K, V]{s, codec}
}

// Store returns the query handle of a key-value store of the low-level processor API.
func Store[K, V any](app *processor.App, store *processor.Store[*state.KeyValueStore[K, V]]) Rows[K, V] {
	s, codec := sourceOf[*statestore.KeyValueStore[K, V]](app, plan.StoreOf(store), "")
	return Rows[K, V]{s, codec}
}

// Get returns the value of key. ok is false if there is none.
func (r Rows[K, V]) Get(ctx context.Context, key K, options ...Option) (value V, ok bool, err error) {
	row, ok, err := r.get(ctx, key, optionsOf(options))
	return row.Value, ok, err
}

// GetAll returns the rows of the given keys, in the order of keys. It skips keys without a row.
func (r Rows[K, V]) GetAll(ctx context.Context, keys []K, options ...Option) ([]Row[K, V], error) {
	o := optionsOf(options)
	all, there, errs := make([]Row[K, V], len(keys)), make([]bool, len(keys)), make([]error, len(keys))
	var next atomic.Int64
	var asking sync.WaitGroup
	for range min(len(keys), maxParallelGets) { // concurrent lookups on one instance are batched
		asking.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(keys)); i = next.Add(1) - 1 {
				if all[i], there[i], errs[i] = r.get(ctx, keys[i], o); errs[i] != nil {
					next.Store(int64(len(keys)))
				}
			}
		})
	}
	asking.Wait()
	rows := make([]Row[K, V], 0, len(keys))
	for i, ok := range there {
		if errs[i] != nil {
			return nil, errs[i]
		}
		if ok {
			rows = append(rows, all[i])
		}
	}
	return rows, nil
}

// maxParallelGets is how many keys GetAll looks up concurrently.
const maxParallelGets = 100

func (r Rows[K, V]) get(ctx context.Context, key K, o *options) (row Row[K, V], ok bool, err error) {
	if r.source.err != nil {
		return row, false, r.source.err
	}
	k, err := r.codec.EncodeKey(key)
	if err != nil {
		return row, false, err
	}
	raw, err := r.source.get(ctx, k, o)
	if err != nil || !raw.ok {
		return row, false, err
	}
	row.Key, row.Timestamp = key, raw.timestamp
	row.Value, err = r.codec.DecodeValue(raw.value)
	return row, err == nil, err
}

// All yields all rows. Keys that are numbers, times or strings come in their natural order, other keys in the order of
// their encoded bytes.
//
//	for row, err := range counts.All(ctx) {
//		if err != nil {
//			return err
//		}
//		…
//	}
func (r Rows[K, V]) All(ctx context.Context, options ...Option) iter.Seq2[Row[K, V], error] {
	return r.Range(ctx, opt.None[K](), opt.None[K](), options...)
}

// Range yields the rows in a range of keys, both ends included, in the order of [Rows.All]. An empty opt.V leaves that
// end open. If the encoding does not preserve key order, as with JSON and most structs, the error wraps
// [state.ErrUnordered].
func (r Rows[K, V]) Range(ctx context.Context, from, to opt.V[K], options ...Option) iter.Seq2[Row[K, V], error] {
	return scan(ctx, r.source, options, r.between(from, to), r.decode)
}

// Watch yields the rows of [Rows.Range] and then every change to that range, until ctx ends. While a watch is open, the
// application commits early, so changes arrive promptly.
func (r Rows[K, V]) Watch(ctx context.Context, from, to opt.V[K], options ...Option) iter.Seq2[Change[K, V], error] {
	return watch(ctx, r.source, options, r.between(from, to), r.decode)
}

func (r Rows[K, V]) between(from, to opt.V[K]) func() (wanted, error) {
	return func() (w wanted, err error) {
		w.span.First, w.span.Last, err = bounds(r.codec.EncodeKey, from, to)
		return w, err
	}
}

// Prefix yields the rows whose encoded key starts with the encoded prefix, in the order of All. It is meant for string
// and byte keys.
func (r Rows[K, V]) Prefix(ctx context.Context, prefix K, options ...Option) iter.Seq2[Row[K, V], error] {
	return scan(ctx, r.source, options, func() (wanted, error) {
		k, err := r.codec.EncodeKey(prefix)
		return wanted{span: statestore.Span{First: k, Prefix: true}}, err
	}, r.decode)
}

func (r Rows[K, V]) decode(place, value []byte, timestamp int64) (row Row[K, V], err error) {
	row.Timestamp = timestamp
	row.Key, row.Value, err = r.codec.DecodeRow(place, value)
	return row, err
}

// bounds encodes the ends of a scan.
func bounds[K any](encode func(K) ([]byte, error), from, to opt.V[K]) (first, last []byte, err error) {
	if from.OK {
		if first, err = encode(from.Value); err != nil {
			return nil, nil, err
		}
	}
	if to.OK {
		last, err = encode(to.Value)
	}
	return first, last, err
}

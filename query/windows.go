// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"iter"
	"math"
	"time"

	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// WindowRows queries a table of time windows. It is safe for concurrent use. A time range selects windows by their
// start, both ends included; the zero time leaves an end open. In the method signatures, W is a [window.Key] of K.
type WindowRows[K, V any] struct {
	timedRows[K, window.Key[K], V]
}

// Windows returns the query handle of an aggregation over time windows.
func Windows[K, V any](app *processor.App, t *ktable.KTable[window.Key[K], V]) WindowRows[K, V] {
	s, codec := sourceOf[*statestore.WindowStore[K, V]](app, (*table.Table)(t).OwnStore(), "Table")
	return WindowRows[K, V]{timedRows[K, window.Key[K], V]{s, codec.EncodeKey, func(place, value []byte, timestamp int64) (row Row[window.Key[K], V], err error) {
		row.Timestamp = timestamp
		row.Key.Key, row.Key.Start, row.Value, err = codec.DecodeRow(place, value)
		row.Key.End = codec.Options().End(row.Key.Start)
		return row, err
	}}}
}

// Get returns the value of a key in the window that begins at start. ok is false if there is none.
func (r WindowRows[K, V]) Get(ctx context.Context, key K, start time.Time, options ...Option) (value V, ok bool, err error) {
	for row, err := range r.Fetch(ctx, key, start, start, options...) {
		return row.Value, err == nil, err
	}
	return value, false, nil
}

// SessionRows queries a table of sessions. It is safe for concurrent use. A time range selects the sessions that
// overlap it, both ends included; the zero time leaves an end open. In the method signatures, W is a
// [window.SessionKey] of K.
type SessionRows[K, V any] struct {
	timedRows[K, window.SessionKey[K], V]
}

// Sessions returns the query handle of an aggregation over sessions.
func Sessions[K, V any](app *processor.App, t *ktable.KTable[window.SessionKey[K], V]) SessionRows[K, V] {
	s, codec := sourceOf[*statestore.SessionStore[K, V]](app, (*table.Table)(t).OwnStore(), "Table")
	return SessionRows[K, V]{timedRows[K, window.SessionKey[K], V]{s, codec.EncodeKey, func(place, value []byte, timestamp int64) (row Row[window.SessionKey[K], V], err error) {
		row.Timestamp = timestamp
		row.Key.Key, row.Key.Start, row.Key.End, row.Value, err = codec.DecodeRow(place, value)
		return row, err
	}}}
}

// timedRows implements the methods shared by WindowRows and SessionRows. W is the windowed key type.
type timedRows[K, W, V any] struct {
	source *source
	encode func(K) ([]byte, error)
	decode func(place, value []byte, timestamp int64) (Row[W, V], error)
}

// Fetch yields the windows or sessions of one key, ordered by time.
func (r timedRows[K, W, V]) Fetch(ctx context.Context, key K, from, to time.Time, options ...Option) iter.Seq2[Row[W, V], error] {
	return scan(ctx, r.source, options, func() (wanted, error) {
		w, err := r.between(opt.Some(key), opt.Some(key), from, to)
		w.key = w.span.First
		return w, err
	}, r.decode)
}

// Range yields the windows or sessions of a range of keys, both ends included, ordered by key as in [Rows.Range] and
// then by time. An empty opt.V leaves that end open.
func (r timedRows[K, W, V]) Range(ctx context.Context, first, last opt.V[K], from, to time.Time, options ...Option) iter.Seq2[Row[W, V], error] {
	return scan(ctx, r.source, options, func() (wanted, error) { return r.between(first, last, from, to) }, r.decode)
}

// All is Range without bounds.
func (r timedRows[K, W, V]) All(ctx context.Context, options ...Option) iter.Seq2[Row[W, V], error] {
	return r.Range(ctx, opt.None[K](), opt.None[K](), time.Time{}, time.Time{}, options...)
}

// Watch yields the rows of Range and then every change to them, until ctx ends. While a watch is open, the application
// commits early. The expiry of a row is not reported as a change.
func (r timedRows[K, W, V]) Watch(ctx context.Context, first, last opt.V[K], from, to time.Time, options ...Option) iter.Seq2[Change[W, V], error] {
	return watch(ctx, r.source, options, func() (wanted, error) { return r.between(first, last, from, to) }, r.decode)
}

func (r timedRows[K, W, V]) between(first, last opt.V[K], from, to time.Time) (w wanted, err error) {
	w.span.From, w.span.To = math.MinInt64, math.MaxInt64
	if !from.IsZero() {
		w.span.From = from.UnixMilli()
	}
	if !to.IsZero() {
		w.span.To = to.UnixMilli()
	}
	w.span.First, w.span.Last, err = bounds(r.encode, first, last)
	return w, err
}

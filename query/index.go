// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/indexkey"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// IndexRows queries a table by a secondary index, whose values have type I. Rows come in the order of these values, and
// rows with equal values in the order of their encoded keys. Each query asks all partitions. An IndexRows is safe for
// concurrent use.
type IndexRows[K, V any, I ktable.Indexable] struct {
	rows  Rows[K, V]
	index *statestore.Index
}

// Index returns the query handle of a secondary index.
func Index[K, V any, I ktable.Indexable](app *processor.App, index *ktable.Index[K, V, I]) IndexRows[K, V, I] {
	def, store := (*table.Index)(index).Def()
	s, codec := sourceOf[*statestore.KeyValueStore[K, V]](app, store, "")
	return IndexRows[K, V, I]{Rows[K, V]{s, codec}, def}
}

// All yields all rows. With [Limit] it yields those with the lowest values, or with [Backward] too the highest.
func (r IndexRows[K, V, I]) All(ctx context.Context, options ...Option) iter.Seq2[Row[K, V], error] {
	return r.Range(ctx, opt.None[I](), opt.None[I](), options...)
}

// Equal yields the rows that have the given value in the index.
func (r IndexRows[K, V, I]) Equal(ctx context.Context, value I, options ...Option) iter.Seq2[Row[K, V], error] {
	return r.Range(ctx, opt.Some(value), opt.Some(value), options...)
}

// Range yields the rows whose values in the index are in a range, both ends included. An empty opt.V leaves that end
// open.
func (r IndexRows[K, V, I]) Range(ctx context.Context, from, to opt.V[I], options ...Option) iter.Seq2[Row[K, V], error] {
	return scan(ctx, r.rows.source, options, r.between(from, to), r.rows.decode)
}

// Prefix yields the rows whose values in the index start with prefix. The values must be strings.
func (r IndexRows[K, V, I]) Prefix(ctx context.Context, prefix I, options ...Option) iter.Seq2[Row[K, V], error] {
	return scan(ctx, r.rows.source, options, func() (wanted, error) { return indexPrefix(r.index, indexkey.Append(nil, prefix)) }, r.rows.decode)
}

// Watch yields the rows of [IndexRows.Range] and then every change to that result, until ctx ends. A row that leaves the
// range is yielded as deleted. The watch keeps the keys of the result in memory, and decodes every change of the table.
func (r IndexRows[K, V, I]) Watch(ctx context.Context, from, to opt.V[I], options ...Option) iter.Seq2[Change[K, V], error] {
	return watch(ctx, r.rows.source, options, r.between(from, to), r.rows.decode)
}

func (r IndexRows[K, V, I]) between(from, to opt.V[I]) func() (wanted, error) {
	return func() (wanted, error) {
		return indexRange(r.index, func(value I) ([]byte, error) { return indexkey.Append(nil, value), nil }, from, to)
	}
}

// indexRange selects the rows in a range of an index.
func indexRange[I any](x *statestore.Index, encode func(I) ([]byte, error), from, to opt.V[I]) (w wanted, err error) {
	w.index, w.span.Index = x, x.ID()
	w.span.First, w.span.Last, err = bounds(encode, from, to)
	return w, err
}

// indexPrefix selects the rows whose strings in an index begin with the string of an index key.
func indexPrefix(x *statestore.Index, key []byte) (wanted, error) {
	if x.Type.Name != indexkey.String {
		return wanted{}, fmt.Errorf("%w: index %q does not hold strings, so it has no prefixes", ErrInvalidQuery, x.Name)
	}
	return wanted{index: x, span: statestore.Span{Index: x.ID(), First: indexkey.Prefix(key), Prefix: true}}, nil
}

// indexedRows turns the rows of an index into rows of its table, by removing the index key from each place. It checks
// that key against the value, to catch a function that has changed without a new version.
type indexedRows struct {
	statestore.RawRows
	store *statestore.KeyValueCore
	index *statestore.Index
	key   []byte
	err   error
}

func (r *indexedRows) Next() bool {
	if r.err != nil || !r.RawRows.Next() {
		return false
	}
	listed, key, ok := r.index.Type.Cut(r.RawRows.Place())
	actual, err := r.store.IndexKey(r.index, key, r.Value())
	if r.key, r.err = key, err; err == nil && (!ok || !bytes.Equal(listed, actual)) {
		r.err = r.index.Mismatch(key)
	}
	return r.err == nil
}

func (r *indexedRows) Place() []byte { return r.key }
func (r *indexedRows) Err() error    { return cmp.Or(r.err, r.RawRows.Err()) }

// watchIndex adapts the callback of a watch of an index. The returned function takes the rows that are present and then
// all changes of the table. It passes on those that concern the wanted rows.
func (s *source) watchIndex(w wanted, each func(rawChange) (bool, error)) func(rawChange) (bool, error) {
	store, selected := statestore.KeyValueCoreOf(s.codec), map[string]bool{}
	lower, upper := w.span.IndexKeys()
	return func(c rawChange) (bool, error) {
		in := c.present
		if !in && c.value != nil {
			key, err := store.IndexKey(w.index, c.place, c.value)
			if err != nil {
				return false, err
			}
			in = bytes.Compare(lower, key) <= 0 && bytes.Compare(key, upper) < 0
		}
		switch {
		case in:
			selected[string(c.place)] = true
		case selected[string(c.place)]:
			delete(selected, string(c.place))
			c.value = nil
		default:
			return true, nil
		}
		return each(c)
	}
}

// isFinal reports whether an error of a scan's rows would recur if the scan were started again.
func isFinal(err error) bool {
	return errors.Is(err, statestore.ErrUnordered) || errors.Is(err, statestore.ErrIndexFunction)
}

// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/window"
)

// A CountWindowed is a grouped stream that is divided into count windows. Its tables have one row per key and window.
// Records with a null key or value are dropped and counted, and are in no window.
type CountWindowed[K, V any] struct {
	stream flow.Stream
	spec   windowspec.Count
	emit   window.EmitMode
}

// CountWindows divides the stream into windows of a number of records per key.
//
//	readings.GroupByKey().
//		CountWindows(window.Count(10).Every(5).OrAfter(time.Minute)).
//		Aggregate("mean-of-10", mean)
//
// W is always window.CountSpec: see [Grouped.Windowed].
func (g *Grouped[K, V]) CountWindows[W interface{ window.CountSpec }](w W) *CountWindowed[K, V] {
	spec := windowspec.Count(window.CountSpec(w))
	flow.Check(g.end().T, spec.Check())
	return &CountWindowed[K, V]{stream: *g.end(), spec: spec, emit: window.OnClose}
}

// Emit sets when results are emitted. Default: [window.OnClose].
//   - OnClose emits a window when it is complete.
//   - OnUpdate emits all windows of a record with each record. The last update of a window is its final result.
//   - OnCommit emits complete windows at once, and the latest update of the others at each commit.
func (w *CountWindowed[K, V]) Emit(mode window.EmitMode) *CountWindowed[K, V] {
	next := *w
	next.emit = mode
	return &next
}

// Count counts the records of each window, in a store of that name. The count is less than the window's size if the
// window has timed out.
func (w *CountWindowed[K, V]) Count(name string, options ...ktable.OptionFor[int64]) *ktable.KTable[window.CountKey[K], int64] {
	return (*ktable.KTable[window.CountKey[K], int64])(table.AggregateCount[K, int64](w.stream, "count", name, w.spec, counting, panes(agg.Count[V]()), table.GatherWith(w.emit, options)))
}

// Reduce combines the values of each window, in a store of that name. The first value is the first result. After that,
// f receives the current result and the next value, in partition order. If windows overlap, f also receives the results
// of two parts of a window, the earlier first, so it must be associative.
func (w *CountWindowed[K, V]) Reduce(name string, f func(V, V) V, options ...ktable.OptionFor[V]) *ktable.KTable[window.CountKey[K], V] {
	join := func(pieces []V) V {
		result := pieces[0]
		for _, p := range pieces[1:] {
			result = f(result, p)
		}
		return result
	}
	// A pane is the run of records that overlapping windows share. If it is a single record, a function that is not
	// associative works too, and programs may rely on that. Nesting merges would break such a function.
	merge := table.Merging[V]{Join: join, Nests: w.spec.Pane() > 1}
	return (*ktable.KTable[window.CountKey[K], V])(table.AggregateCount[K, V](w.stream, "reduce", name, w.spec, reduce(f), merge, table.GatherWith(w.emit, options).DefaultValues(w.stream.Values)))
}

// Aggregate aggregates the values of each window with an aggregator of package agg, in a store of that name.
//
// If windows overlap and the aggregator can merge, each record updates one partial aggregate, and a result is merged
// from a few of those: about 20 if a record is in 1,000 windows. Otherwise each record updates the aggregates of all
// windows that contain it.
func (w *CountWindowed[K, V]) Aggregate[A any](name string, a agg.Any[V, A], options ...ktable.OptionFor[A]) *ktable.KTable[window.CountKey[K], A] {
	var join table.Merging[A]
	if m, ok := a.(agg.WithMerge[V, A]); ok && aggtraits.Of[V, A](a).MergeErr == nil {
		join = panes(m)
	}
	return (*ktable.KTable[window.CountKey[K], A])(table.AggregateCount[K, A](w.stream, "aggregate", name, w.spec, aggregate(a), join, table.GatherWith(w.emit, options)))
}

// Fold is an aggregation that may have no result: see [Grouped.Fold]. A complete window without a result is not
// emitted.
func (w *CountWindowed[K, V]) Fold[A any](name string, f func(opt.V[A], V) opt.V[A], options ...ktable.OptionFor[A]) *ktable.KTable[window.CountKey[K], A] {
	return (*ktable.KTable[window.CountKey[K], A])(table.AggregateCount[K, A](w.stream, "aggregate", name, w.spec, fold(f), table.Merging[A]{}, table.GatherWith(w.emit, options)))
}

// panes returns the function that merges the partial aggregates of a window. Its result shares no memory with them.
func panes[V, A any](a agg.WithMerge[V, A]) table.Merging[A] {
	return table.Merging[A]{Nests: true, Join: func(pieces []A) A {
		result := a.Own(pieces[0])
		for _, p := range pieces[1:] {
			result = a.CombineOwned(result, p)
		}
		return result
	}}
}

// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/window"
)

// A TimeWindowed is a grouped stream that is divided into time windows. Its tables have one row per key and window.
// Records with a null key are dropped and counted. A null value is aggregated like any other, except in sliding
// windows.
type TimeWindowed[K, V any] struct {
	stream flow.Stream
	spec   windowspec.Time
	emit   window.EmitMode
	late   func(*KStream[K, V])
}

// Windowed divides the stream into time windows.
//
// W is always window.TimeSpec. It is a type parameter only to shorten builds: Go compiles all methods of a generic type
// except those with type parameters of their own, so only programs that call Windowed compile the code of time windows.
func (g *Grouped[K, V]) Windowed[W interface{ window.TimeSpec }](w W) *TimeWindowed[K, V] {
	spec := windowspec.Time(window.TimeSpec(w))
	flow.Check(g.end().T, spec.Check())
	return &TimeWindowed[K, V]{stream: *g.end(), spec: spec}
}

// Emit sets when results are emitted. Default: [window.OnUpdate].
func (w *TimeWindowed[K, V]) Emit(mode window.EmitMode) *TimeWindowed[K, V] {
	next := *w
	next.emit = mode
	return &next
}

// Late adds a side output for the records that arrive too late for all their windows, like sideOutputLateData of Flink.
// Its function receives their stream when an aggregation is defined. Default: late records are dropped and counted.
//
//	w.Late(func(late *kstream.KStream[string, Reading]) { late.To(LateReadings) })
//
// A record that is too late for only some of its windows is added to the others, and counted as late.
func (w *TimeWindowed[K, V]) Late(use func(late *KStream[K, V])) *TimeWindowed[K, V] {
	next := *w
	next.late = use
	return &next
}

// Count counts the records of each key and window, in a store of that name. A window stays in the store for its size
// plus the grace period. [ktable.Retention] keeps it longer, for queries.
func (w *TimeWindowed[K, V]) Count(name string, options ...ktable.OptionFor[int64]) *ktable.KTable[window.Key[K], int64] {
	return (*ktable.KTable[window.Key[K], int64])(table.AggregateTime[K, int64](w.stream, "count", name, w.spec, lateStream(w.late), counting, table.GatherWith(w.emit, options)))
}

// Reduce combines the values of each key and window, in a store of that name. The first value is the first result.
// After that, f receives the current result and the next value.
func (w *TimeWindowed[K, V]) Reduce(name string, f func(V, V) V, options ...ktable.OptionFor[V]) *ktable.KTable[window.Key[K], V] {
	return (*ktable.KTable[window.Key[K], V])(table.AggregateTime[K, V](w.stream, "reduce", name, w.spec, lateStream(w.late), reduce(f), table.GatherWith(w.emit, options).DefaultValues(w.stream.Values)))
}

// Aggregate aggregates the values of each key and window with an aggregator of package agg, in a store of that name. In
// sliding windows, each record copies the aggregates that it is added to, if they contain slices, maps or pointers.
func (w *TimeWindowed[K, V]) Aggregate[A any](name string, a agg.Any[V, A], options ...ktable.OptionFor[A]) *ktable.KTable[window.Key[K], A] {
	return (*ktable.KTable[window.Key[K], A])(table.AggregateTime[K, A](w.stream, "aggregate", name, w.spec, lateStream(w.late), aggregate(a), table.GatherWith(w.emit, options)))
}

// Fold is an aggregation that can delete its row: see [Grouped.Fold].
func (w *TimeWindowed[K, V]) Fold[A any](name string, f func(opt.V[A], V) opt.V[A], options ...ktable.OptionFor[A]) *ktable.KTable[window.Key[K], A] {
	return (*ktable.KTable[window.Key[K], A])(table.AggregateTime[K, A](w.stream, "aggregate", name, w.spec, lateStream(w.late), fold(f), table.GatherWith(w.emit, options)))
}

// lateStream adapts late to an untyped stream.
func lateStream[K, V any](late func(*KStream[K, V])) func(flow.Stream) {
	if late == nil {
		return nil
	}
	return func(s flow.Stream) { late(streamAt[K, V](s)) }
}

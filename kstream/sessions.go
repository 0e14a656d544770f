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

// A SessionWindowed is a grouped stream that is divided into sessions. Its tables have one row per key and session. A
// record that connects sessions deletes their rows and adds a row for the merged session. Records with a null key are
// dropped and counted. A null value is aggregated like any other.
type SessionWindowed[K, V any] struct {
	stream flow.Stream
	spec   windowspec.Session
	emit   window.EmitMode
	late   func(*KStream[K, V])
}

// Sessions divides the stream into sessions. W is always window.SessionSpec: see [Grouped.Windowed].
func (g *Grouped[K, V]) Sessions[W interface{ window.SessionSpec }](w W) *SessionWindowed[K, V] {
	spec := windowspec.Session(window.SessionSpec(w))
	flow.Check(g.end().T, spec.Check())
	return &SessionWindowed[K, V]{stream: *g.end(), spec: spec}
}

// Emit sets when results are emitted. Default: [window.OnUpdate].
func (w *SessionWindowed[K, V]) Emit(mode window.EmitMode) *SessionWindowed[K, V] {
	next := *w
	next.emit = mode
	return &next
}

// Late adds a side output for the records that arrive too late for a session. Its function receives their stream when
// an aggregation is defined. See [TimeWindowed.Late]. Default: late records are dropped and counted.
func (w *SessionWindowed[K, V]) Late(use func(late *KStream[K, V])) *SessionWindowed[K, V] {
	next := *w
	next.late = use
	return &next
}

// Count counts the records of each session, in a store of that name.
func (w *SessionWindowed[K, V]) Count(name string, options ...ktable.OptionFor[int64]) *ktable.KTable[window.SessionKey[K], int64] {
	merge := func(a, b int64) int64 { return a + b }
	return (*ktable.KTable[window.SessionKey[K], int64])(table.AggregateSession[K, int64](w.stream, "count", name, w.spec, lateStream(w.late), opt.None[int64], counting, merge, table.GatherWith(w.emit, options)))
}

// Reduce combines the values of each session, in a store of that name. The first value is the first result. After that,
// f receives the current result and the next value, or the results of two sessions that merge, the earlier first.
func (w *SessionWindowed[K, V]) Reduce(name string, f func(V, V) V, options ...ktable.OptionFor[V]) *ktable.KTable[window.SessionKey[K], V] {
	return (*ktable.KTable[window.SessionKey[K], V])(table.AggregateSession[K, V](w.stream, "reduce", name, w.spec, lateStream(w.late), opt.None[V], reduce(f), f, table.GatherWith(w.emit, options).DefaultValues(w.stream.Values)))
}

// Aggregate aggregates the values of each session, in a store of that name. The aggregator must be able to merge.
func (w *SessionWindowed[K, V]) Aggregate[A any](name string, a agg.WithMerge[V, A], options ...ktable.OptionFor[A]) *ktable.KTable[window.SessionKey[K], A] {
	flow.Check(w.stream.T, aggtraits.Of[V, A](a).MergeErr)
	init := func() opt.V[A] { return opt.Some(a.Init()) }
	return (*ktable.KTable[window.SessionKey[K], A])(table.AggregateSession[K, A](w.stream, "aggregate", name, w.spec, lateStream(w.late), init, aggregate(a), a.Combine, table.GatherWith(w.emit, options)))
}

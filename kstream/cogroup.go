// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"slices"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/deepcopy"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// A Cogrouped is several grouped streams, with any value types, that update one aggregate per key.
type Cogrouped[K, A any] struct {
	ends    []flow.Stream
	options []agg.Option[A]
}

// A part is the effect of one record on an aggregate.
type part[A any] struct {
	add  func(A) A
	null bool // the record's value is null
}

// Cogroup starts an aggregation of several streams. add adds a value of this stream to an aggregate, and
// [Cogrouped.And] adds the other streams.
//
//	orders.GroupByKey().
//		Cogroup(func(c Customer, o Order) Customer { c.Spent += o.Cents; return c }).
//		And(refunds.GroupByKey(), func(c Customer, r Refund) Customer { c.Spent -= r.Cents; return c }).
//		Aggregate("customers", func() Customer { return Customer{} })
//
// The functions may modify the aggregate that they receive, like the functions of [agg.Of].
func (g *Grouped[K, V]) Cogroup[A any](add func(A, V) A, options ...agg.Option[A]) *Cogrouped[K, A] {
	return &Cogrouped[K, A]{ends: []flow.Stream{partsOf[K](*g.end(), add)}, options: options}
}

// And adds a stream. The topics of all streams must be co-partitioned: the same number of partitions and the same
// partitioner.
func (c *Cogrouped[K, A]) And[V any](g *Grouped[K, V], add func(A, V) A) *Cogrouped[K, A] {
	return &Cogrouped[K, A]{ends: append(slices.Clip(c.ends), partsOf[K](*g.end(), add)), options: c.options}
}

// TracedValue implements [plan.Wrapper].
func (*part[A]) TracedValue() any { return "(the value that cogroup got)" }

// partsOf turns the values of a stream into parts. A task reuses one closure for all its parts. That is safe because
// the aggregation calls the closure before the next record arrives.
func partsOf[K, V, A any](s flow.Stream, add func(A, V) A) flow.Stream {
	isNull := flow.NullValue[V](s)
	if copyValue := deepcopy.Parts[V, A](nil); copyValue != nil { // the aggregation cannot copy a value that is hidden in a part
		addOriginal := add
		add = func(a A, v V) A { return addOriginal(a, copyValue(v)) }
	}
	out := flow.Then(s, "cogroup", "", func(_ plan.Env, _ *plan.Node, next flow.Next[K, part[A]]) flow.Next[K, V] {
		var value V
		p := part[A]{add: func(a A) A { return add(a, value) }}
		return func(r processor.Record[K, V]) error {
			value, p.null = r.Value, isNull != nil && isNull(r.Value)
			return next(processor.Record[K, part[A]]{Key: r.Key, Value: p, Timestamp: r.Timestamp, Headers: r.Headers})
		}
	})
	out.Keys, out.Node.Use.BorrowsHeaders = s.Keys, true
	out.Values = serdeconv.Erase(serde.Serde[part[A]]{ // parts are never encoded
		Name:   "part",
		Append: func(dst []byte, _ part[A]) ([]byte, error) { return dst, nil },
		Decode: func([]byte) (part[A], error) { return part[A]{}, nil },
		IsNull: func(p part[A]) bool { return p.null },
	})
	return out
}

// merged returns the parts of all streams.
func (c *Cogrouped[K, A]) merged() flow.Stream { return flow.Merge(c.ends...) }

func (c *Cogrouped[K, A]) aggregator(init func() A) agg.Aggregator[part[A], A] {
	return agg.Of(init, func(a A, p part[A]) A { return p.add(a) }, c.options...)
}

// Aggregate aggregates the values of each key, in a store of that name, starting from the result of init. Values are
// added in timestamp order, as far as Config.MaxTaskIdle allows. Records with a null key or value are dropped and
// counted. [ktable.DeleteIf] deletes rows whose result is empty.
func (c *Cogrouped[K, A]) Aggregate(name string, init func() A, options ...ktable.OptionFor[A]) *ktable.KTable[K, A] {
	return (*ktable.KTable[K, A])(table.Aggregate(c.merged(), "aggregate", name, aggregate(c.aggregator(init)), table.Gather(options)))
}

// A CogroupedWindows is several grouped streams that share time windows. See [TimeWindowed].
type CogroupedWindows[K, A any] struct {
	from *Cogrouped[K, A]
	spec windowspec.Time
	emit window.EmitMode
}

// Windowed divides the streams into time windows. W is always window.TimeSpec: see [Grouped.Windowed].
func (c *Cogrouped[K, A]) Windowed[W interface{ window.TimeSpec }](w W) *CogroupedWindows[K, A] {
	spec := windowspec.Time(window.TimeSpec(w))
	flow.Check(c.ends[0].T, spec.Check())
	return &CogroupedWindows[K, A]{from: c, spec: spec}
}

// Emit sets when results are emitted. Default: [window.OnUpdate].
func (w *CogroupedWindows[K, A]) Emit(mode window.EmitMode) *CogroupedWindows[K, A] {
	return &CogroupedWindows[K, A]{w.from, w.spec, mode}
}

// Aggregate aggregates the values of each key and window, in a store of that name, starting from the result of init.
func (w *CogroupedWindows[K, A]) Aggregate(name string, init func() A, options ...ktable.OptionFor[A]) *ktable.KTable[window.Key[K], A] {
	return (*ktable.KTable[window.Key[K], A])(table.AggregateTime[K, A](w.from.merged(), "aggregate", name, w.spec, nil, aggregate(w.from.aggregator(init)), table.GatherWith(w.emit, options)))
}

// A CogroupedSessions is several grouped streams that share sessions. See [SessionWindowed].
type CogroupedSessions[K, A any] struct {
	from *Cogrouped[K, A]
	spec windowspec.Session
	emit window.EmitMode
}

// Sessions divides the streams into sessions. A record of any stream keeps a session open. W is always
// window.SessionSpec: see [Grouped.Windowed].
func (c *Cogrouped[K, A]) Sessions[W interface{ window.SessionSpec }](w W) *CogroupedSessions[K, A] {
	spec := windowspec.Session(window.SessionSpec(w))
	flow.Check(c.ends[0].T, spec.Check())
	return &CogroupedSessions[K, A]{from: c, spec: spec}
}

// Emit sets when results are emitted. Default: [window.OnUpdate].
func (w *CogroupedSessions[K, A]) Emit(mode window.EmitMode) *CogroupedSessions[K, A] {
	return &CogroupedSessions[K, A]{w.from, w.spec, mode}
}

// Aggregate aggregates the values of each session, in a store of that name, starting from the result of init. When a
// record connects two sessions, merge receives their results, the earlier first.
func (w *CogroupedSessions[K, A]) Aggregate(name string, init func() A, merge func(A, A) A, options ...ktable.OptionFor[A]) *ktable.KTable[window.SessionKey[K], A] {
	a := w.from.aggregator(init).Merge(merge)
	first := func() opt.V[A] { return opt.Some(a.Init()) }
	return (*ktable.KTable[window.SessionKey[K], A])(table.AggregateSession[K, A](w.from.merged(), "aggregate", name, w.spec, nil, first, aggregate(a), a.Combine, table.GatherWith(w.emit, options)))
}

// A CogroupedCounts is several grouped streams that share count windows. See [CountWindowed].
type CogroupedCounts[K, A any] struct {
	from *Cogrouped[K, A]
	spec windowspec.Count
	emit window.EmitMode
}

// CountWindows divides the streams into windows of a number of records per key, counted over all streams. W is always
// window.CountSpec: see [Grouped.Windowed].
func (c *Cogrouped[K, A]) CountWindows[W interface{ window.CountSpec }](w W) *CogroupedCounts[K, A] {
	spec := windowspec.Count(window.CountSpec(w))
	flow.Check(c.ends[0].T, spec.Check())
	return &CogroupedCounts[K, A]{from: c, spec: spec, emit: window.OnClose}
}

// Emit sets when results are emitted. Default: [window.OnClose].
func (w *CogroupedCounts[K, A]) Emit(mode window.EmitMode) *CogroupedCounts[K, A] {
	return &CogroupedCounts[K, A]{w.from, w.spec, mode}
}

// Aggregate aggregates the values of each window, in a store of that name, starting from the result of init.
func (w *CogroupedCounts[K, A]) Aggregate(name string, init func() A, options ...ktable.OptionFor[A]) *ktable.KTable[window.CountKey[K], A] {
	return (*ktable.KTable[window.CountKey[K], A])(table.AggregateCount[K, A](w.from.merged(), "aggregate", name, w.spec, aggregate(w.from.aggregator(init)), table.Merging[A]{}, table.GatherWith(w.emit, options)))
}

// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"errors"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/topic"
)

// A Grouped is a stream that is partitioned by its key, so that records with equal keys reach the same task.
// Aggregations start from it. Several aggregations may follow one grouping.
type Grouped[K, V any] flow.Handle

func (g *Grouped[K, V]) end() *flow.Stream { return (*flow.Handle)(g).Stream() }

// An Option is an option of an operator that may have to repartition its stream.
type Option interface{ applyStream(*streamOptions) }

type streamOptions struct {
	name  string
	grace time.Duration
}

type streamName string

func (n streamName) applyStream(o *streamOptions) { o.name = string(n) }

// Named names the repartition topic of an operator: <application id>-<name>-repartition. Operators on one stream that
// have the same name share the topic, and each record is written to it once. Default: none; the option is required if
// the key was changed upstream.
func Named(name string) Option { return streamName(name) }

// GroupBy groups the records by the key that f returns. They go through the repartition topic <application
// id>-<name>-repartition. Records whose new key is null are dropped and counted. To set the serde of the new key, write
//
//	s.SelectKey(f).Keys(keys).GroupByKey(kstream.Named(name))
//
// Calls on one stream with the same name and the same f share the topic. Two calls have the same f if both name the
// same non-generic function, or both pass the value of the same variable.
func (s *KStream[K, V]) GroupBy[K2 any](name string, f func(K, V) K2) *Grouped[K2, V] {
	out := s.end().RepartitionBy(name, flow.FuncID(f), statestore.TypeOf[K2](), func() flow.Stream { return selectKey(*s.end(), f) })
	return (*Grouped[K2, V])(flow.NewHandle(&out))
}

// GroupByKey groups the records by their current key. If the key was changed since the records were last read from a
// topic, they go through a repartition topic, which [Named] must name.
func (s *KStream[K, V]) GroupByKey(options ...Option) *Grouped[K, V] {
	return (*Grouped[K, V])(flow.NewHandle(groupByKey(s.end(), options)))
}

func groupByKey(s *flow.Stream, options []Option) *flow.Stream {
	needKeys(*s)
	if gather(options).grace != 0 {
		flow.Check(s.T, errors.New("the option kstream.Grace is for joins with a table; windows have a method Grace"))
	}
	return new(partitioned(*s, options))
}

// needKeys reports a topology error if the records have no keys, because they would all be dropped.
func needKeys(s flow.Stream) {
	if keyless(s) {
		flow.Check(s.T, errors.New("the records have no keys (topic.NoKey) and would all be dropped: set keys with GroupBy or SelectKey"))
	}
}

// keyless reports whether all keys are null: the key type is topic.NoKey, and the stream has a serde that treats it as
// null.
func keyless(s flow.Stream) bool {
	return s.Keys.Type == serdecore.TypeOf[topic.NoKey]() && s.Keys.IsNull(&topic.NoKey{})
}

// partitioned returns the stream partitioned by its key.
func partitioned(in flow.Stream, options []Option) flow.Stream {
	if in.Rekeyed {
		in = in.Repartition(gather(options).name)
	}
	return in.InOrder()
}

func gather(options []Option) streamOptions {
	var o streamOptions
	for _, opt := range options {
		opt.applyStream(&o)
	}
	return o
}

// Count counts the records of each key, in a store of that name. Records with a null key or value are dropped, and are
// not part of any count.
func (g *Grouped[K, V]) Count(name string, options ...ktable.OptionFor[int64]) *ktable.KTable[K, int64] {
	return (*ktable.KTable[K, int64])(count(g.end(), name, table.Gather(options)))
}

// Reduce combines the values of each key, in a store of that name. The first value is the first result. After that, f
// receives the current result and the next value, in partition order.
func (g *Grouped[K, V]) Reduce(name string, f func(V, V) V, options ...ktable.OptionFor[V]) *ktable.KTable[K, V] {
	return (*ktable.KTable[K, V])(reduceBy(g.end(), name, reducing(f), table.Gather(options)))
}

// Aggregate aggregates the values of each key with an aggregator of package agg, in a store of that name.
func (g *Grouped[K, V]) Aggregate[A any](name string, a agg.Any[V, A], options ...ktable.OptionFor[A]) *ktable.KTable[K, A] {
	return (*ktable.KTable[K, A])(table.Aggregate(*g.end(), "aggregate", name, aggregate(a), table.Gather(options)))
}

// Fold is an aggregation that can delete its row. f receives the current result, or none for the first value of a key.
// If f returns none, the row is deleted, and the next value starts again from none.
func (g *Grouped[K, V]) Fold[A any](name string, f func(opt.V[A], V) opt.V[A], options ...ktable.OptionFor[A]) *ktable.KTable[K, A] {
	return (*ktable.KTable[K, A])(table.Aggregate(*g.end(), "aggregate", name, fold(f), table.Gather(options)))
}

func count(s *flow.Stream, name string, options *table.Options) *table.Table {
	return table.Aggregate(*s, "count", name, counting, options)
}

func reduceBy(s *flow.Stream, name string, step table.UpdateFunc, options *table.Options) *table.Table {
	return table.Aggregate(*s, "reduce", name, table.Updater{Result: s.Value, Next: step}, options.DefaultValues(s.Values))
}

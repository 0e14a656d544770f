// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"reflect"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/retryqueue"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// An EndOption is an option of a terminal operator: [KStream.To], [KStream.ToChosen] or [KStream.TryForeach].
type EndOption = func(*endOptions)

// An EndOptionFor is an option of [KStream.To] on a stream with keys of type K and values of type V. Pass any
// [EndOption], or [PartitionBy]. If PartitionBy has other types than the stream, the call does not compile.
type EndOptionFor[K, V any] func(*endOptions)

type endOptions struct {
	policy    *plan.Policy
	partition flow.PartitionOf
	given     any // the program's function behind partition
}

// OnError sets the error policy of a terminal operator. For [KStream.To] it handles records that cannot be encoded, or
// that are too large for the topic. Default: the application's policy.
func OnError(p processor.Policy) EndOption {
	return func(o *endOptions) {
		policy := plan.PolicyOf(&p)
		o.policy = &policy
	}
}

// PartitionBy sets a custom partitioner for [KStream.To]. f returns the partition of a record, from 0 to n-1, or a
// negative number for the default. The error policy handles a partition that does not exist. Default: Kafka's default
// partitioner.
//
// n is the topic's number of partitions when the application started, so the topic must exist at the start. Partitions
// that are added later are used after the next start.
func PartitionBy[K, V any](f func(key K, value V, n int32) int32) EndOptionFor[K, V] {
	return func(o *endOptions) {
		if o.given, o.partition = f, nil; f != nil {
			o.partition = func(r flow.Record, n int32) int32 { return f(*r.Key.(*K), *r.Value.(*V), n) }
		}
	}
}

func gatherEnd[O ~EndOption](options []O) endOptions {
	var o endOptions
	for _, option := range options {
		option(&o)
	}
	return o
}

// end applies the options to a terminal node. It rejects a partitioner unless To has already applied it.
func (o endOptions) end(s *plan.Graph, n *plan.Node) {
	retryqueue.SetPolicy(s, n, o.policy)
	if o.given != nil && !n.Partitioned {
		s.Fail(n.Site, "%s: PartitionBy applies only to To", n.Op)
	}
}

// To writes the stream to a topic, which must exist when the application starts. Records keep their timestamps and
// headers. Like Kafka's default partitioner, To chooses the partition by the murmur2 hash of the key, and any partition
// for a null key. See also [PartitionBy].
func (s *KStream[K, V]) To(out topic.Topic[K, V], options ...EndOptionFor[K, V]) {
	to(s.end(), topicdef.Erase(out), gatherEnd(options))
}

// ToChosen writes each record to the topic that its function names, with the stream's serdes: see [KStream.Keys] and
// [KStream.Values]. A topic must exist when its first record arrives. The error policy handles an invalid topic name.
func (s *KStream[K, V]) ToChosen(choose func(processor.Record[K, V]) string, options ...EndOption) {
	toChosen(s.end(), func(r flow.Record) string { return choose(flow.Typed[K, V](r)) }, gatherEnd(options))
}

func to(s *flow.Stream, out *topicdef.Untyped, o endOptions) {
	flow.CheckTopic(s.T, out)
	if o.given != nil && !takes(reflect.TypeOf(o.given), s.Key, s.Value) {
		plan.GraphOf(s.T).Fail(plan.Site(), "topic %q: PartitionBy was given a %T, but the stream has other key or value types", out.Name, o.given)
		o.given, o.partition = nil, nil
	}
	if o.partition != nil {
		o.end(plan.GraphOf(s.T), s.PartitionedSink(out.Name, out.Keys, out.Values, o.partition))
		return
	}
	o.end(plan.GraphOf(s.T), s.Sink(out.Name, false, out.Keys, out.Values))
}

func toChosen(s *flow.Stream, choose func(flow.Record) string, o endOptions) {
	keys, values := s.TopicSerdes("chosen topics")
	o.end(plan.GraphOf(s.T), s.DynamicSink(keys, values, choose))
}

// takes reports whether the first parameters of a function have the given types.
func takes(f reflect.Type, types ...*statestore.Type) bool {
	for i, t := range types {
		if f.In(i) != t.Reflect() {
			return false
		}
	}
	return true
}

// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"reflect"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/retryqueue"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// An EndOption is an option of a step that ends a chain.
type EndOption interface{ applyEnd(*endOptions) }

type endOptions struct {
	policy    *plan.Policy
	partition flow.PartitionOf
	given     any // the program's function behind partition
}

type endOption func(*endOptions)

func (f endOption) applyEnd(o *endOptions) { f(o) }

// OnError is the policy for records at which a step that ends a chain fails: for
// [KStream.To] those that cannot be encoded, or are larger than the topic takes.
func OnError(p processor.Policy) EndOption {
	return endOption(func(o *endOptions) {
		policy := plan.PolicyOf(&p)
		o.policy = &policy
	})
}

// PartitionBy puts each record that [KStream.To] writes into the partition that f
// answers, of the n that the topic has; a negative answer leaves it to the default. A
// partition that does not exist is a failure of the record. n is the number when the
// application started: the topic must exist then, and partitions that it is given later
// count from the next start on. K and V must be the stream's types.
func PartitionBy[K, V any](f func(key K, value V, n int32) int32) EndOption {
	return endOption(func(o *endOptions) {
		if o.given, o.partition = f, nil; f != nil {
			o.partition = func(r flow.Record, n int32) int32 { return f(*r.Key.(*K), *r.Value.(*V), n) }
		}
	})
}

func gatherEnd(options []EndOption) endOptions {
	var o endOptions
	for _, option := range options {
		option.applyEnd(&o)
	}
	return o
}

// end gives a node that ends a chain its options, but for a partitioner, which only To
// takes.
func (o endOptions) end(s *plan.Graph, n *plan.Node) {
	retryqueue.SetPolicy(s, n, o.policy)
	if o.given != nil && !n.Partitioned {
		s.Fail(n.Site, "%s: PartitionBy is for To alone", n.Op)
	}
}

// To writes the stream to a topic, which must exist when the application
// starts. The partition is that of Kafka's default partitioner: by the murmur2
// hash of the key, or any for a null key; or see [PartitionBy]. Timestamps and headers
// go along.
func (s *KStream[K, V]) To(out topic.Topic[K, V], options ...EndOption) {
	to(s.end(), topic.Erase(out), gatherEnd(options))
}

// ToChosen writes each record to the topic that choose names, with the encodings of
// the stream: see Keys and Values. The topics must exist when the first record comes;
// a name that no topic can have is a failure of the record.
func (s *KStream[K, V]) ToChosen(choose func(processor.Record[K, V]) string, options ...EndOption) {
	toChosen(s.end(), func(r flow.Record) string { return choose(flow.Typed[K, V](r)) }, gatherEnd(options))
}

func to(s *flow.Stream, out *topic.Untyped, o endOptions) {
	flow.CheckTopic(s.T, out)
	if o.given != nil && !takes(reflect.TypeOf(o.given), s.Key, s.Value) {
		plan.GraphOf(s.T).Fail(plan.Site(), "topic %q: PartitionBy was given a %T, the records are of other types", out.Name, o.given)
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

// takes reports whether the first parameters of a function are of some types.
func takes(f reflect.Type, types ...*state.Type) bool {
	for i, t := range types {
		if f.In(i) != t.Reflect() {
			return false
		}
	}
	return true
}

// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/remote"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

// textOf is how records are shown: keys that do not matter as whatever they are.
func textOf[T any](s serde.Serde[T]) serde.Text {
	if _, any := any(*new(T)).(topic.NoKey); any {
		return serde.Guess
	}
	return s.Text()
}

// Sink adds a sink behind s that writes a topic. All windows of a key go to the partition of the key, also where the
// topic's encoding does not tell the two apart.
func Sink[K, V any](s Stream[K, V], topic string, internal bool, keys serde.Serde[K], values serde.Serde[V]) *plan.Node {
	n := addSink(s, topic, internal, keys, values)
	n.Table = s.Node.Op == plan.TableChanges && !internal && !n.Keyless
	return n
}

// TableSink is Sink for the changes of a table. It writes a row's new value, or a null where the row is deleted.
func TableSink[K, V any](s Stream[K, Change[V]], topic string, keys serde.Serde[K], values serde.Serde[V]) {
	n := addSink(s, topic, false, keys, values)
	n.Table = !n.Keyless // a compacted topic rejects null keys
}

func addSink[K, V, W any](s Stream[K, V], topic string, internal bool, keys serde.Serde[K], values serde.Serde[W]) *plan.Node {
	n := &plan.Node{Kind: plan.Sink, Op: "sink", Site: plan.Site(), Topic: topic, Internal: internal, Keys: textOf(keys), Values: textOf(values)}
	if !internal { // that of a repartition topic follows from the topics that it meets
		n.KeySuffix = keys.Suffix
	}
	describeKeys(n, reflect.TypeFor[K]())
	writesSchemas(s.T, n, remote.Writes, serde.LinkOf(keys), serde.LinkOf(values))
	n.ByHome = !internal && keys.Suffix == 0 && s.Keys.Suffix > 0
	n.Use = plan.Use{Forgets: true, BorrowsKeys: verbatim.Encodes(keys) && !n.ByHome, BorrowsHeaders: true}
	n.Make = func(env plan.Env, _ []any) (any, error) {
		if n.ByHome {
			return output(env, n, keys, values, nil, chosen(env, n, homes[K, V](s.Keys))), nil
		}
		return output[K, V](env, n, keys, values, env.Output(n), nil), nil
	}
	return s.T.Graph().Add(n, s.Node)
}

// homes chooses the partition of a windowed key without its window, for one task.
func homes[K, V any](keys serde.Serde[K]) PartitionOf[K, V] {
	enc := &encoder[K]{serde: keys, what: "key"}
	return func(key K, _ V, n int32) int32 {
		b, err := enc.encode(key)
		if err != nil || n == 0 || len(b) < keys.Suffix { // n is 0 where the topic was made after the start
			return -1
		}
		return link.PartitionFor(b[:len(b)-keys.Suffix], n)
	}
}

// A PartitionOf chooses a partition, of n, for a record; a negative one is that of the
// default partitioner.
type PartitionOf[K, V any] = func(key K, value V, n int32) int32

// PartitionedSink is Sink with partitions of the program's choice.
func PartitionedSink[K, V any](s Stream[K, V], topic string, keys serde.Serde[K], values serde.Serde[V], choose PartitionOf[K, V]) *plan.Node {
	n := &plan.Node{Kind: plan.Sink, Op: "sink", Site: plan.Site(), Topic: topic, Partitioned: true, KeySuffix: keys.Suffix, Keys: textOf(keys), Values: textOf(values)}
	writesSchemas(s.T, n, remote.Writes, serde.LinkOf(keys), serde.LinkOf(values))
	n.Use.BorrowsHeaders = true
	n.Make = func(env plan.Env, _ []any) (any, error) {
		return output(env, n, keys, values, nil, chosen(env, n, choose)), nil
	}
	return s.T.Graph().Add(n, s.Node)
}

// ReturnSink adds a sink that writes a repartition topic, each record to the partition that choose answers.
func ReturnSink[K, V any](s Stream[K, V], topic string, keys serde.Serde[K], values serde.Serde[V], choose PartitionOf[K, V]) {
	n := PartitionedSink(s, topic, keys, values, choose)
	n.Internal, n.Partitioned = true, false // the application makes the topic
}

// chosen gives the way to the partition that choose answers for a record.
func chosen[K, V any](env plan.Env, n *plan.Node, choose PartitionOf[K, V]) func(processor.Record[K, V]) (plan.Output, error) {
	count, byKey := env.Partitions(n), env.Output(n)
	outs := make([]plan.Output, count)
	return func(r processor.Record[K, V]) (plan.Output, error) {
		p := choose(r.Key, r.Value, count)
		switch {
		case p < 0:
			return byKey, nil
		case p >= count:
			return nil, fmt.Errorf("partition %d was chosen, and topic %q has %d", p, n.Topic, count)
		case outs[p] == nil:
			outs[p] = env.OutputAt(n, p)
		}
		return outs[p], nil
	}
}

// DynamicSink adds a sink that writes each record to the topic that choose names.
func DynamicSink[K, V any](s Stream[K, V], keys serde.Serde[K], values serde.Serde[V], choose func(processor.Record[K, V]) string) *plan.Node {
	n := &plan.Node{Kind: plan.Sink, Op: "dynamic sink", Site: plan.Site(), KeySuffix: keys.Suffix}
	writesSchemas(s.T, n, remote.Chooses, serde.LinkOf(keys), serde.LinkOf(values))
	n.Make = func(env plan.Env, _ []any) (any, error) {
		outs := map[string]plan.Output{}
		way := func(name string) (plan.Output, error) {
			out := outs[name]
			if out == nil {
				if err := topic.CheckName(name); err != nil {
					return nil, fmt.Errorf("chosen by the record: %w", err)
				}
				out = env.OutputTo(n, name)
				outs[name] = out
			}
			return out, nil
		}
		if n.HasSchemas() {
			return bySubject(env, n, keys, values, choose, way), nil
		}
		to := func(r processor.Record[K, V]) (plan.Output, error) { return way(choose(r)) }
		return output(env, n, keys, values, nil, to), nil
	}
	return s.T.Graph().Add(n, s.Node)
}

// CheckTopic notes what is wrong with a topic that the program gave.
func CheckTopic[K, V any](t *processor.Topology, given topic.Topic[K, V]) {
	if err := given.Err(); err != nil {
		t.Graph().Fail(plan.Site(), "%w (defined at %s)", err, given.Site())
	}
}

// Check notes an error in what the program gave to a call of the DSL.
func Check(t *processor.Topology, err error) {
	if err != nil {
		t.Graph().Fail(plan.Site(), "%w", err)
	}
}

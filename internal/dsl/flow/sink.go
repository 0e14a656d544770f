// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// Sink adds a sink after s that writes a topic. If the keys are windowed, the key without its window determines the
// partition, even if the topic's serde does not separate the two.
func (s Stream) Sink(topic string, internal bool, keys, values serdecore.Untyped) *plan.Node {
	n := &plan.Node{Kind: plan.Sink, Op: "sink", Site: plan.Site(), Topic: topic, Internal: internal, Keys: textOf(keys), Values: textOf(values)}
	if !internal { // a repartition topic takes its KeySuffix from the topics that it is co-partitioned with
		n.KeySuffix = keys.Suffix
	}
	describeKeys(n, s.Key.Reflect())
	writesSchemas(s.T, n, schemabinding.Writes, keys.Link(), values.Link())
	n.ByHome = !internal && keys.Suffix == 0 && s.Keys.Suffix > 0
	n.Updates = s.Node.Op == plan.TableChanges && !internal
	n.Table = n.Updates && !n.Keyless
	n.Use = plan.Use{Forgets: true, BorrowsKeys: keys.Traits().AppendsVerbatim && !n.ByHome, BorrowsHeaders: true}
	n.Make = func(env plan.Env, _ []any) (any, error) {
		if n.ByHome {
			return output(env, n, keys, values, nil, chosen(env, n, partitionByInnerKey(s.Keys))), nil
		}
		return withoutSchemaHeaders(n, combining(newSink(env, n, keys, values, env.Output(n), nil))), nil
	}
	return plan.GraphOf(s.T).Add(n, s.Node)
}

// TableSink is Sink for the changes of a table. It writes a row's new value, or a null where the row is deleted.
func (s *Stream) TableSink(out *topicdef.Untyped) {
	CheckTopic(s.T, out)
	n := s.Sink(out.Name, false, out.Keys, out.Values)
	n.Updates, n.Table = true, !n.Keyless // a compacted topic rejects null keys
}

// partitionByInnerKey partitions windowed keys by the key without its window, for one task.
func partitionByInnerKey(keys serdecore.Untyped) PartitionOf {
	enc := NewEncoder(keys, "key")
	return func(r Record, n int32) int32 {
		b, err := enc.Encode(r.Key)
		if err != nil || n == 0 || len(b) < keys.Suffix { // n is 0 if the topic was created after the start
			return -1
		}
		return kafkaio.PartitionFor(b[:len(b)-keys.Suffix], n)
	}
}

// A PartitionOf chooses one of n partitions for a record. A negative result selects the default partitioner.
type PartitionOf = func(r Record, n int32) int32

// PartitionedSink is Sink with a custom partitioner.
func (s Stream) PartitionedSink(topic string, keys, values serdecore.Untyped, choose PartitionOf) *plan.Node {
	n := &plan.Node{Kind: plan.Sink, Op: "sink", Site: plan.Site(), Topic: topic, Partitioned: true, KeySuffix: keys.Suffix, Keys: textOf(keys), Values: textOf(values)}
	writesSchemas(s.T, n, schemabinding.Writes, keys.Link(), values.Link())
	n.Use.BorrowsHeaders = true
	n.Make = func(env plan.Env, _ []any) (any, error) {
		return output(env, n, keys, values, nil, chosen(env, n, choose)), nil
	}
	return plan.GraphOf(s.T).Add(n, s.Node)
}

// ReturnSink adds a sink that writes each record to the partition of a repartition topic that choose returns.
func (s Stream) ReturnSink(topic string, keys, values serdecore.Untyped, choose PartitionOf) {
	n := s.PartitionedSink(topic, keys, values, choose)
	n.Internal, n.Partitioned = true, false // the application creates the topic
}

// chosen returns a function that calls choose for a record, and returns the output of the resulting partition.
func chosen(env plan.Env, n *plan.Node, choose PartitionOf) func(Record) (plan.Output, error) {
	count, byKey := env.Partitions(n), env.Output(n)
	outs := make([]plan.Output, count)
	return func(r Record) (plan.Output, error) {
		p := choose(r, count)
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
func (s Stream) DynamicSink(keys, values serdecore.Untyped, choose func(Record) string) *plan.Node {
	n := &plan.Node{Kind: plan.Sink, Op: "dynamic sink", Site: plan.Site(), KeySuffix: keys.Suffix}
	writesSchemas(s.T, n, schemabinding.Chooses, keys.Link(), values.Link())
	n.Make = func(env plan.Env, _ []any) (any, error) {
		outs := map[string]plan.Output{}
		outputOf := func(name string) (plan.Output, error) {
			out := outs[name]
			if out == nil {
				if err := topicdef.CheckName(name); err != nil {
					return nil, fmt.Errorf("chosen by the record: %w", err)
				}
				out = env.OutputTo(n, name)
				outs[name] = out
			}
			return out, nil
		}
		if n.HasSchemas() {
			return bySubject(env, n, keys, values, choose, outputOf), nil
		}
		to := func(r Record) (plan.Output, error) { return outputOf(choose(r)) }
		return output(env, n, keys, values, nil, to), nil
	}
	return plan.GraphOf(s.T).Add(n, s.Node)
}

// A sink is a sink node in one task.
type sink struct {
	env          plan.Env
	node         *plan.Node
	here         Place
	keys, values *Encoder
	out          plan.Output
	to           func(Record) (plan.Output, error)
}

// output returns an entry that encodes records and sends them to out. If the function "to" is not nil, it selects the
// output for each record instead.
func output(env plan.Env, n *plan.Node, keys, values serdecore.Untyped, out plan.Output, to func(Record) (plan.Output, error)) Entry {
	return withoutSchemaHeaders(n, newSink(env, n, keys, values, out, to).write)
}

func newSink(env plan.Env, n *plan.Node, keys, values serdecore.Untyped, out plan.Output, to func(Record) (plan.Output, error)) *sink {
	return &sink{env, n, PlaceOf(env, n), NewEncoder(keys, "key"), NewEncoder(values, "value"), out, to}
}

func (s *sink) write(r Record) error {
	if s.here.Diverts() {
		return s.here.Trace(r, s.write)
	}
	s.here.Enter()
	key, err := s.keys.Encode(r.Key)
	if err != nil {
		return s.failed(err)
	}
	value, err := s.values.Encode(r.Value)
	if err != nil {
		return s.failed(err)
	}
	if r.Timestamp < 0 {
		return s.failed(fmt.Errorf("timestamp %d is negative", r.Timestamp))
	}
	out := s.out
	if s.to != nil {
		if out, err = s.to(r); err != nil {
			return s.failed(err)
		}
	}
	if s.node.Internal {
		r.Headers = escaped(r.Headers)
	}
	if err = out(key, value, r.Timestamp, r.Headers); err != nil && errors.Is(err, plan.ErrTooLarge) {
		return s.failed(err)
	}
	return err
}

func (s *sink) failed(err error) error {
	_, err = s.env.Failed(s.node, plan.Producing, 0, err)
	return err
}

// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// A log is the driver's in-memory topic.
type log struct {
	inputs  []*input   // by partition; none if no task reads the topic
	global  bool       // the topic of a global table, whose single task reads all records
	records []plan.Raw // of all partitions, in the order in which they were written
	read    int        // how many records Read has returned
	suffix  int        // bytes at the end of a key that do not decide its partition
	unkeyed int32      // records without a key so far, for round-robin partitioning
}

// An input is a partition that a task reads.
type input struct {
	topic     string
	partition int32
	rank      int  // breaks ties between inputs at the same event time, lowest first
	direct    bool // its records go ahead of other pending records: see [plan.Node.Direct]
	task      *task.Task
	unread    []plan.Raw // not yet offered to the task
	end       int64      // the next offset

	backlog bool  // the input is in Driver.backlog, so its records are processed in event-time order
	at      int64 // the event time of its next record, during Run
}

// A pendingRecord is a record that a test has piped in or a task has produced, and that waits for drain to process it.
// It bypasses the backlog, which holds the records that [Driver.Load] has added for [Driver.Run]. It gets its offset
// when it is processed.
type pendingRecord struct {
	*input
	record  plan.Raw
	instant plan.Instant // the event time that the driver had reached when it queued the record
}

func (d *Driver) log(topic string) *log {
	l := d.topics[topic]
	if l == nil {
		l = &log{}
		d.topics[topic] = l
	}
	return l
}

// partitionCounts returns the partition counts of the repartition topics if all inputs have n partitions. The count is
// 0 for a topic that depends only on pattern subscriptions.
func partitionCounts(p *plan.Plan, n int32) (map[string]int32, error) {
	inputs := map[string]int32{}
	for _, sub := range p.Subs {
		for _, source := range sub.Sources {
			if !source.Internal {
				inputs[source.Topic] = n
			}
		}
	}
	return topics.Counts(inputs, p.Internals(nil), p.Copartitioned(nil))
}

func (d *Driver) partitionsOf(topic string) int32 { return cmp.Or(d.counts[topic], d.partitions) }

// subscribe assigns the partitions of a topic to the tasks of a sub-topology. Tasks beyond the partition count get
// none.
func (d *Driver) subscribe(sub *plan.Sub, topic string) {
	l, tasks := d.log(topic), d.subs[sub]
	direct := slices.ContainsFunc(sub.Sources, func(n *plan.Node) bool { return n.Direct && n.Topic == topic })
	for p, t := range tasks[:min(len(tasks), int(d.partitionsOf(topic)))] {
		l.inputs = append(l.inputs, &input{topic: topic, partition: int32(p), rank: sub.PrecedenceOf(topic).Rank, direct: direct, task: t})
	}
	for _, n := range sub.Sources {
		if n.Reads(topic) {
			l.suffix = n.KeySuffix
		}
	}
	l.global = slices.Contains(d.plan.Globals, sub)
}

// match returns a topic's log. On the first use of a topic that matches a pattern subscription, it subscribes the tasks
// to it.
func (d *Driver) match(topic string) (*log, error) {
	l := d.log(topic)
	if len(l.inputs) > 0 || !d.plan.HasPatterns() {
		return l, nil
	}
	m, overlaps := d.plan.Match([]string{topic})
	for _, o := range overlaps {
		return nil, fmt.Errorf("topic %q %s", o.Topic, o.Problem)
	}
	for _, sub := range d.plan.Subs {
		if !slices.Contains(sub.Topics(m), topic) {
			continue
		}
		for _, t := range d.subs[sub] {
			if err := t.AddInput(topic, nil); err != nil {
				return nil, err
			}
		}
		d.subscribe(sub, topic)
	}
	return l, nil
}

// write appends a record to a topic, and returns the input that reads its partition, or nil.
func (d *Driver) write(to task.Destination, r plan.Raw) (*input, error) {
	l, err := d.match(to.Topic)
	if err != nil {
		return nil, err
	}
	if l.records = append(l.records, r); len(l.inputs) == 0 {
		return nil, nil //nolint:nilnil // nobody reads the topic
	}
	return l.inputs[l.partitionFor(to, r.Key)], nil
}

// numbered returns a record with the next offset.
func (in *input) numbered(r plan.Raw) plan.Raw {
	r.Offset, in.end = in.end, in.end+1
	return r
}

func (l *log) partitionFor(to task.Destination, key []byte) int32 {
	n := int32(len(l.inputs))
	switch {
	case l.global:
		return 0
	case to.Partition != task.AnyPartition:
		return to.Partition
	case key != nil:
		return kafkaio.PartitionFor(key[:max(0, len(key)-to.KeySuffix)], n)
	}
	l.unkeyed++
	return (l.unkeyed - 1) % n
}

// send writes a record and queues it for the next drain. If its partition has a backlog, the record joins the backlog
// instead.
func (d *Driver) send(to task.Destination, r plan.Raw) error {
	in, err := d.write(to, r)
	switch {
	case in == nil:
	case in.backlog:
		in.unread = append(in.unread, in.numbered(r))
	case in.direct:
		i := slices.IndexFunc(d.pending, func(p pendingRecord) bool { return !p.direct })
		if i < 0 {
			i = len(d.pending)
		}
		d.pending = slices.Insert(d.pending, i, pendingRecord{in, r, d.instant})
	default:
		d.pending = append(d.pending, pendingRecord{in, r, d.instant})
	}
	return err
}

// drain processes the pending records, and the records that tasks produce from them, until none is left. The order
// depends on how the test supplied its input. After [Driver.Pipe], records are processed in the order in which they
// were produced, as in the test driver of Kafka Streams. After [Driver.Load], they are processed depth-first: all
// results of one record come before the next record, as with ordered repartition topics.
func (d *Driver) drain() error {
	var earlier [][]pendingRecord // a stack of records that wait for the results of an earlier record
	for len(d.pending) > 0 || len(earlier) > 0 {
		if last := len(earlier) - 1; len(d.pending) == 0 {
			d.pending, earlier = earlier[last], earlier[:last]
		}
		in := d.pending[0]
		if d.pending, d.instant = d.pending[1:], in.instant; d.loaded && len(d.pending) > 0 {
			d.pending, earlier = nil, append(earlier, d.pending)
		}
		err := in.task.Process(in.topic, []plan.Raw{in.numbered(in.record)})
		if err == nil && d.topics[in.topic].global { // tasks see what is committed
			err = commit(in.task)
		}
		if err != nil {
			d.pending = nil
			return err
		}
	}
	return nil
}

// first returns the first unread record, or nil.
func (in *input) first() *plan.Raw {
	if len(in.unread) == 0 {
		return nil
	}
	return &in.unread[0]
}

// next takes the first unread record.
func (in *input) next() []plan.Raw {
	first := in.unread[:1:1]
	in.unread = in.unread[1:]
	return first
}

// outputs routes the records that the driver's tasks produce.
type outputs struct{ d *Driver }

func (o outputs) Partitions(topic string) int32 { return o.d.partitionsOf(topic) }

func (o outputs) Output(topic string) plan.Output {
	return o.OutputOf(task.Destination{Topic: topic, Partition: task.AnyPartition})
}

func (o outputs) OutputOf(to task.Destination) plan.Output {
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		o.d.written++
		return o.d.send(to, plan.Raw{Key: key, Value: value, Headers: headers, Timestamp: timestamp}.Clone())
	}
}

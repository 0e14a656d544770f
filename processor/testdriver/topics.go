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

// A log is a topic as the driver keeps it.
type log struct {
	inputs  []*input   // by partition; none if no task reads the topic
	global  bool       // it is that of a global table, whose one task reads all records
	records []plan.Raw // of all partitions, in the order in which they were written
	read    int        // how many Read has given
	suffix  int        // bytes at the end of a key that do not decide its partition
	unkeyed int32      // records without a key so far: they take turns over the partitions
}

// An input is a partition that a task reads.
type input struct {
	topic     string
	partition int32
	rank      int
	direct    bool // its records come before others: see [plan.Node.Direct]
	task      *task.Task
	unread    []plan.Raw // not yet offered to the task
	end       int64      // the next offset

	backlog bool  // it is among Driver.backlog, so its records wait for their turn
	at      int64 // the time of that turn, during Run
}

// A pendingRecord is processed without waiting for a turn. It gets its offset then.
type pendingRecord struct {
	*input
	record  plan.Raw
	instant plan.Instant // at which it was written
}

func (d *Driver) log(topic string) *log {
	l := d.topics[topic]
	if l == nil {
		l = &log{}
		d.topics[topic] = l
	}
	return l
}

// partitionCounts returns how many partitions the repartition topics get if all inputs have n. It has 0 for those that follow
// only patterns.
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

// subscribe has the tasks of a sub-topology read a topic. A task does not read a partition that the topic lacks.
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

// match gives a topic's log, with the tasks that read it. One that a pattern matches is
// met here for the first time.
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

// write appends a record to a topic, and returns the input that it is for, or nil.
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

// send writes a record, and has it processed by the next call of drain. Behind a backlog it waits for its turn.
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

// drain processes the pending records, and what comes of them, until none is left. A piped record's results come in the
// order in which they were written, as in the test driver of Kafka Streams. Of a loaded record each is followed by its own, as
// hops have it.
func (d *Driver) drain() error {
	var earlier [][]pendingRecord // wait for the results of the record before them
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

// outputs are the ways out of the driver's tasks.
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

// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// An input is a topic that the trial copies.
type input struct {
	topic   string
	sub     *plan.Sub
	sources []*plan.Node
	first   bool // see [plan.Precedence.First]
	parts   []*inputPart
	// lostUntil is the highest event time that a deleted record can be assumed to have had; always if none is deleted.
	lostUntil int64
}

// An inputPart is a partition of an input. The deployed version has processed the offsets before committed.
type inputPart struct {
	kafkaio.Partition
	start, committed, end int64
	copied, shift         int64 // the number of copied records, and how much higher the last one's offset was
}

func (in *input) lost() bool { return in.lostUntil != always }

func (r *run) policies() plan.Policies {
	return plan.PoliciesOf(&r.Engine.OnDecodeError, &r.Engine.OnProcessError, &r.Engine.OnProduceError)
}

// writes reports whether the new version writes a topic by name.
func (r *run) writes(topic string) bool { return slices.Contains(r.plan.Written(r.policies()), topic) }

// findInputs returns the topics that the new version reads and does not write.
func (r *run) findInputs() (inputs []*input, _ error) {
	matches, _ := r.plan.Match(slices.Collect(maps.Keys(r.cut.topics))) // the run reports overlaps
	for _, sub := range slices.Concat(r.plan.Subs, r.plan.Globals) {
		for _, topic := range sub.Topics(matches) {
			sources := r.flows.where(func(n *plan.Node) bool { return n.Reads(topic) })
			if sources[0].Internal || r.writes(topic) {
				continue
			}
			if _, ok := r.cut.topics[topic]; !ok && !sources[0].Log { // the new version would create its log
				return nil, fmt.Errorf("input topic %q does not exist on these brokers", topic)
			}
			inputs = append(inputs, &input{topic: topic, sub: sub, sources: sources, first: sub.PrecedenceOf(topic).First, lostUntil: always})
		}
	}
	if len(inputs) == 0 {
		return nil, errors.New("there is no input to replay: the application writes all topics that it reads")
	}
	return inputs, nil
}

// boundInput finds the offsets to copy, and lowers the settled time to the input's unprocessed records.
func (r *run) boundInput(ctx context.Context, in *input) error {
	c := r.cut
	for _, p := range c.partitions(in.topic) {
		at := c.committed[p]
		part := &inputPart{Partition: p, start: c.ranges[p].Start, committed: c.ranges[p].End, end: c.ranges[p].End}
		in.parts = append(in.parts, part)
		saved, err := r.startAtSavepoint(part)
		if err != nil {
			return err
		}
		lost, reached := !saved && c.truncated(p), plan.NoTime
		if grown := c.grownAt(p); !saved && grown > 0 {
			part.start, lost = max(part.start, grown), true
		}
		if !in.sources[0].Global && c.reads(in.topic) {
			part.committed = min(max(at.Offset, part.start), part.end)
			reached = task.CommitOf(in.sub, in.topic, p, task.Origin{Position: task.Position{Offset: at.Offset}, Metadata: at.Metadata}).Reached
		}
		if c.finished {
			part.end = part.committed
		}
		if err := r.findNext(ctx, in, part, reached); err != nil {
			return err
		}
		if lost {
			if err := r.findLoss(ctx, in, part, reached); err != nil {
				return err
			}
		}
	}
	return nil
}

// findNext lowers the settled time to the first unprocessed record of a partition that has reached the given time.
func (r *run) findNext(ctx context.Context, in *input, part *inputPart, reached int64) error {
	return r.read(ctx, part.Partition, part.committed, part.end, func(record *plan.Raw) error {
		at := never // a table without event time holds no stream back
		if !in.first {
			at, _ = r.clock(in, part, reached).timeOf(record)
			at = max(at, reached)
		}
		r.cut.unprocessed(at)
		return errEnough
	})
}

// findLoss estimates the latest event time among the deleted records of a partition.
func (r *run) findLoss(ctx context.Context, in *input, part *inputPart, reached int64) error {
	clock, before := r.clock(in, part, plan.NoTime), newDisorder()
	err := r.read(ctx, part.Partition, part.start, part.end, func(record *plan.Raw) error {
		if at, ok := clock.timeOf(record); ok {
			before.add(at)
		}
		return nil
	})
	until := before.bound()
	if reached >= 0 {
		until = min(until, reached)
	}
	in.lostUntil = max(in.lostUntil, until)
	return err
}

// skipBefore returns the event time before which no record of an input affects a row in the range of the trial.
func (r *run) skipBefore(in *input) int64 {
	if r.From.IsZero() || r.saved != nil {
		return always
	}
	memory := int64(0)
	for _, res := range r.results {
		if res.Skipped == "" {
			memory = max(memory, r.flows.memory(in.sources, res.writers))
		}
	}
	if memory == never || r.chooses() || in.sources[0].Global {
		return always
	}
	return r.From.UnixMilli() - memory
}

// createTopics creates the inputs and outputs on the private cluster, with their deployed partition counts.
func (r *run) createTopics(ctx context.Context) error {
	const anySize = 64 << 20
	var topics []kafkaio.NewTopic
	partitions := int32(1)
	for _, in := range r.inputs {
		partitions = max(partitions, r.cut.topics[in.topic].Partitions)
		r.private.Limit(in.topic, anySize)
		topics = append(topics, kafkaio.NewTopic{Name: in.topic, Partitions: max(r.cut.topics[in.topic].Partitions, 1), Replication: 1, Configs: map[string]string{
			maxBytes: strconv.Itoa(anySize), "message.timestamp.after.max.ms": strconv.FormatInt(never, 10), retentionMs: "-1",
		}})
	}
	for _, name := range r.plan.Written(r.policies()) {
		topic := kafkaio.NewTopic{Name: name, Partitions: partitions, Replication: 1}
		if deployed, ok := r.cut.topics[name]; ok {
			topic.Partitions = deployed.Partitions
		}
		if limit := r.cut.configs[name][maxBytes]; limit != "" {
			topic.Configs = map[string]string{maxBytes: limit}
		} else if r.Rule != nil { // a match holds many events
			topic.Configs = map[string]string{maxBytes: strconv.Itoa(anySize)}
		}
		topics = append(topics, topic)
	}
	return r.private.CreateTopics(ctx, topics)
}

// copyInputs copies the records that the deployed version has processed, or else the rest.
func (r *run) copyInputs(ctx context.Context, processed bool) error {
	return kafkaio.Send(ctx, r.private, func(producer kafkaio.Producer) error {
		for _, in := range r.inputs {
			skipBefore := r.skipBefore(in)
			for _, part := range in.parts {
				from, end := part.committed, part.end
				if processed {
					from, end = part.start, part.committed
				}
				dest, clock := kafkaio.NewDest(in.topic, part.Num), r.clock(in, part, plan.NoTime)
				err := r.read(ctx, part.Partition, from, end, func(record *plan.Raw) error {
					if part.copied == 0 && skipBefore != always && clock.isBefore(record, skipBefore) {
						return nil
					}
					r.records++
					return errors.Join(r.offsets.add(part, record.Offset), producer.Append(dest, record.Key, record.Value, record.Timestamp, record.Headers))
				})
				if err != nil {
					return fmt.Errorf("copy %s: %w", part.Partition, err)
				}
			}
		}
		return r.offsets.flush()
	})
}

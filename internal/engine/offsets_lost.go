// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// ErrOffsetsLost reports that an application has state but no committed offsets, and that its changelogs do not record
// which input the state reflects.
var ErrOffsetsLost = errors.New("the group's committed offsets are lost: its stores have state, so records would be counted twice")

// recoverLost finds positions for inputs without a committed offset. It takes them from the commit header, a header in
// which the last record of each changelog saves the task's input positions. The second result holds an error for each
// input of a task that has state but no such header. Inputs in neither result are new.
func (so *startOffsets) recoverLost(ctx context.Context, parts []kafkaio.Partition, committed map[kafkaio.Partition]kafkaio.Position) (
	found map[kafkaio.Partition]kafkaio.Position, lost map[kafkaio.Partition]error, err error,
) {
	found, lost = map[kafkaio.Partition]kafkaio.Position{}, map[kafkaio.Partition]error{}
	uncommitted := map[assign.TaskID][]kafkaio.Partition{}
	known, topics := map[assign.TaskID]bool{}, so.topics.Load()
	for _, p := range parts {
		sub := topics.Subs[p.Topic]
		if sub == nil || len(sub.Stores) == 0 {
			continue
		}
		id := assign.TaskID{Sub: sub.Name, Partition: p.Num}
		if _, ok := committed[p]; ok {
			known[id] = true
		} else {
			uncommitted[id] = append(uncommitted[id], p)
		}
	}
	if len(uncommitted) == 0 {
		return found, lost, nil
	}
	var logs []kafkaio.Partition
	for id, ins := range uncommitted {
		for _, st := range topics.Subs[ins[0].Topic].Stores {
			logs = append(logs, kafkaio.Partition{Topic: so.plan.Changelog(st.Name), Num: id.Partition})
		}
	}
	ranges, err := so.cluster.Ranges(ctx, logs)
	if err != nil {
		return nil, nil, err
	}
	for id, ins := range uncommitted {
		at, state, err := so.lastCommitted(ctx, topics.Subs[ins[0].Topic], id.Partition, ranges)
		if err != nil {
			return nil, nil, err
		}
		for _, p := range ins {
			in, ok := at[p.Topic]
			if ok {
				if ok, err = so.sameInput(ctx, p, in); err != nil {
					return nil, nil, err
				}
			}
			switch {
			case ok:
				found[p] = in.Position
			case state && at == nil && !known[id]:
				lost[p] = fmt.Errorf("%s: %w: start over (millrace app reset %s), or set the offsets (millrace offsets reset %s)",
					p, ErrOffsetsLost, so.plan.App, so.plan.App)
			}
		}
	}
	if len(found) > 0 {
		so.log.Warn("committed offsets of the group are lost: inputs continue at the positions recorded in the changelogs", "partitions", len(found))
	}
	return found, lost, nil
}

// lastCommitted returns a task's input positions as of the last commit that reached all its changelogs, or nil if they
// have no commit header. The second result reports whether any changelog has records.
func (so *startOffsets) lastCommitted(ctx context.Context, sub *plan.Sub, num int32, ranges map[kafkaio.Partition]kafkaio.Range) (at map[string]taskstore.InputPosition, state bool, err error) {
	var last *taskstore.CommitHeader
	var witnesses map[string]topicidentity.Record
	numbers := map[uint64]int64{}
	for _, st := range sub.Stores {
		log, hash := kafkaio.Partition{Topic: so.plan.Changelog(st.Name), Num: num}, task.HashName(st.Name)
		numbers[hash] = 0
		r, err := kafkaio.Last(ctx, so.cluster, log, so.topics.Load().Topics[log.Topic].ID, ranges[log])
		if err != nil {
			return nil, false, err
		}
		if r == nil {
			continue
		}
		state = true
		if h, ok := taskstore.CommitHeaderIn(r.Headers); ok {
			numbers[hash] = h.Number
			if last == nil || h.Number > last.Number {
				last, witnesses = h, taskstore.WitnessesIn(r.Headers)
			}
		}
	}
	if last == nil {
		return nil, state, nil
	}
	at = last.Inputs
	for _, hash := range last.Stores {
		if n, ok := numbers[hash]; ok && n != last.Number { // the process crashed in the middle of that commit
			at = last.Previous
		}
	}
	for topic, in := range at {
		in.Witness = witnesses[topic]
		at[topic] = in
	}
	return at, state, nil
}

// sameInput reports whether a recovered position belongs to the current topic of that name, rather than to a deleted
// one.
func (so *startOffsets) sameInput(ctx context.Context, p kafkaio.Partition, in taskstore.InputPosition) (bool, error) {
	if in.Witness.IsZero() {
		return in.TopicID == so.topics.Load().Topics[p.Topic].ID, nil
	}
	found, err := so.cluster.Find(ctx, p, in.Witness.Offset)
	return err == nil && !found.Refutes(in.Witness), err
}

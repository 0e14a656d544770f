// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
	"github.com/millrace/millrace/internal/kafka/gaps"
)

// inTarget is a mark in the metadata of the group's committed offsets. It says that the sink's target system also
// stores an offset for the partition. If that offset is missing later, the target has lost data. Without the mark, a
// missing offset proves nothing: perhaps all records were filtered, or someone else committed the group's offset.
const inTarget = "millrace:in-target"

// stamped is the prefix of offset metadata that holds the stamp of a [Stamper].
const stamped = "millrace:stamp:"

// listTimeout bounds the listing of offsets, which would otherwise keep waiting for a topic that was just deleted.
const listTimeout = time.Minute

// resume starts newly assigned partitions at the offsets stored in the target. It checks for a gap, which means that
// records are missing: the broker deleted them before the sink read them, or the target has lost them.
func (s *sinkTask) resume(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	var gained []Partition
	for _, name := range slices.Sorted(maps.Keys(offsets)) {
		for _, n := range slices.Sorted(maps.Keys(offsets[name])) {
			gained = append(gained, Partition{name, n})
		}
	}
	return offsets, s.do(func() error {
		if s.placed = true; len(gained) == 0 {
			return nil
		}
		committed := map[Partition]int64{}
		for _, p := range gained {
			committed[p] = offsets[p.Topic][p.Number].EpochOffset().Offset
		}
		if err := s.stamp(committed); err != nil {
			return err
		}
		known, err := s.resumeTarget(gained, committed)
		if err != nil {
			return err
		}
		starts, err := s.logStarts(gained)
		if err != nil {
			return err
		}
		for _, p := range gained {
			next, moved := known[p]
			if !moved {
				next = committed[p]
			}
			// The group's offset can be ahead of the target's, because transaction markers and filtered records never
			// reach the target. It does no harm if the broker deletes those, so check from the larger offset.
			if err := s.guardFrom(p, max(next, committed[p]), starts[p]); err != nil {
				return err
			}
			if next >= 0 && (moved || next < starts[p]) {
				next = max(next, starts[p])
				offsets[p.Topic][p.Number] = kgo.NewOffset().At(next).WithEpoch(-1)
				s.reach(p, kgo.EpochOffset{Epoch: -1, Offset: next}) // commit this offset, since the group's may differ
			}
		}
		return nil
	})
}

// resumeTarget returns the offsets stored in the target.
func (s *sinkTask) resumeTarget(gained []Partition, committed map[Partition]int64) (map[Partition]int64, error) {
	target, ok := s.writer.(Resumer)
	if !ok {
		return nil, nil
	}
	replaced, err := s.seen.resume(s.ctx, target, gained)
	if err != nil {
		return nil, err
	}
	if len(replaced) > 0 {
		s.r.log.Warn("the topic was deleted and recreated: the sink reads it from its start", "partitions", replaced)
	}
	resumed, err := target.Resume(s.ctx, gained)
	if err != nil {
		return nil, err
	}
	known := map[Partition]int64{}
	var unknown, lost []Partition
	for _, p := range gained {
		switch next, ok := resumed[p]; {
		case ok && next >= 0:
			known[p], s.held[p] = next, 1
		case s.held[p] > 0:
			lost, s.held[p] = append(lost, p), 0
		case committed[p] > 0:
			unknown = append(unknown, p)
		}
	}
	if len(unknown) > 0 {
		s.r.log.Warn("the target has no offsets, so the sink resumes from its group's offsets; to fill a new target, reset them or give the sink another name",
			"group", connectstatus.SinkGroup(s.c.Name), "partitions", unknown)
	}
	return known, s.targetLost(lost, committed)
}

// stamp asks a [Stamper] for new stamps. The map reached holds the partitions to stamp, with their current offsets.
func (s *sinkTask) stamp(reached map[Partition]int64) error {
	target, ok := s.writer.(Stamper)
	if !ok {
		return nil
	}
	stamps := map[Partition]string{}
	for p := range reached {
		stamps[p] = s.stamps[p]
	}
	lost, err := target.Stamp(s.ctx, stamps)
	if err != nil {
		return err
	}
	maps.Copy(s.stamps, stamps)
	return s.targetLost(lost, reached)
}

// targetLost reports a gap for partitions whose records the target has lost. If the sink tolerates gaps, the task
// commits the offsets of these partitions even without new records, so that the next run does not report the gap again.
func (s *sinkTask) targetLost(lost []Partition, reached map[Partition]int64) error {
	if len(lost) == 0 {
		return nil
	}
	for _, p := range lost {
		if _, due := s.next[p]; !due {
			s.reach(p, kgo.EpochOffset{Epoch: -1, Offset: reached[p]})
		}
	}
	return s.guard.Found(fmt.Sprintf("the target was deleted or replaced: it no longer has the records of %s-%d that the sink has written", lost[0].Topic, lost[0].Number),
		"reset the sink's offsets to write them again (--reset-offsets)")
}

func (s *sinkTask) logStarts(of []Partition) (map[Partition]int64, error) {
	ctx, cancel := context.WithTimeout(s.poll, listTimeout)
	defer cancel()
	parts := make([]kafkaio.Partition, len(of))
	for i, p := range of {
		parts[i] = kafkaio.Partition{Topic: p.Topic, Num: p.Number}
	}
	ranges, err := s.r.w.cluster.Ranges(ctx, parts)
	starts := map[Partition]int64{}
	for p, r := range ranges {
		starts[Partition{p.Topic, p.Num}] = r.Start
	}
	return starts, err
}

// guardFrom makes s.guard check a partition for gaps. The parameter next is the sink's offset, or negative if the sink
// has none, and start is the partition's log start offset.
func (s *sinkTask) guardFrom(p Partition, next, start int64) error {
	if next < 0 && s.c.sink.Reset == "latest" {
		s.guard.Forget(p.Topic, p.Number)
		return nil
	}
	return s.guard.Resume(s.ctx, p.Topic, p.Number, max(next, gaps.New), start)
}

// readMarks reads the stamps and inTarget marks from the metadata of the group's offsets. The Kafka client calls
// readMarks before [sinkTask.resume].
func (s *sinkTask) readMarks(_ context.Context, _ *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			at := Partition{t.Topic, p.Partition}
			if s.held[at], s.stamps[at] = 0, ""; p.Offset <= 0 || p.Metadata == nil {
				continue
			}
			if stamp, ok := strings.CutPrefix(*p.Metadata, stamped); ok {
				s.stamps[at] = stamp
			} else if *p.Metadata == inTarget {
				s.held[at] = 1
			}
		}
	}
	return nil
}

// writeMarks sets the metadata of the offsets in a commit to inTarget or to their stamps.
func (s *sinkTask) writeMarks(req *kmsg.OffsetCommitRequest) error {
	_, resumes := s.writer.(Resumer)
	for _, t := range req.Topics {
		for i, p := range t.Partitions {
			switch at := (Partition{t.Topic, p.Partition}); {
			case resumes && s.held[at] > 0:
				t.Partitions[i].Metadata = new(inTarget)
			case s.stamps[at] != "":
				t.Partitions[i].Metadata = new(stamped + s.stamps[at])
			}
		}
	}
	return nil
}

// gaps returns a guard that detects gaps, for one reader of a sink's topics. The guard is valid until ctx ends.
func (c *Connector) gaps(ctx context.Context, task *Task, client *kgo.Client) (*gaps.Guard, error) {
	decoder := Connector{stages: slices.DeleteFunc(slices.Clone(c.stages), func(s stage) bool { return s.at != atValue })}
	decode, err := decoder.Steps(ctx)
	return &gaps.Guard{Warn: c.sink.Gaps == "warn", Log: task.Log, Client: client, Value: func(fetched *kgo.Record) ([]byte, error) {
		r := recordOf(fetched)
		if _, err := decode(&r); errors.Is(err, ErrUnavailable) {
			return nil, err
		}
		return r.Value, nil // any other error will reject the record when the sink processes it
	}}, err
}

// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/topics"
)

// A progress is the position and lag of a group in a partition.
type progress struct {
	key
	part       *topics.Partition
	start, lag int64 // -1 before the first fetch
	locked     int64
}

// progress returns the progress of a group in all its partitions, sorted. It must run on the state machine's goroutine.
func (c *Coordinator) progress(core *core, group string) (all []progress) {
	for _, q := range core.queues(group) {
		part, err := c.find(q.Partition)
		if err != nil {
			continue
		}
		core.trim(q, part.Log.LogStartOffset())
		p := progress{key: q.key, part: part, start: q.start, lag: -1, locked: q.count(acquired)}
		if q.start != unset {
			p.lag = max(0, part.HighWatermark()-q.start-q.count(done))
		}
		all = append(all, p)
	}
	return all
}

// DescribeOffsets returns the start offsets and the lags (KIP-1226) of one group.
func (c *Coordinator) DescribeOffsets(ctx context.Context, req *kmsg.DescribeShareGroupOffsetsRequestGroup) kmsg.DescribeShareGroupOffsetsResponseGroup {
	resp := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: req.GroupID}
	all, err := ask(ctx, c, req.GroupID, func(core *core) ([]progress, uint64) {
		all := c.progress(core, req.GroupID)
		return all, core.seq
	})
	if err != nil {
		resp.ErrorCode = machine.CodeNotAvailable
		return resp
	}
	wanted := req.Topics
	if wanted == nil {
		wanted = topicsOf(all)
	}
	for _, rt := range wanted {
		at := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: rt.Topic, TopicID: c.topicID(rt.Topic)}
		for _, index := range rt.Partitions {
			ap := kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: index, StartOffset: unset, Lag: -1}
			if i, ok := slices.BinarySearchFunc(all, Partition{at.TopicID, index}, progress.compare); ok {
				ap.StartOffset, ap.LeaderEpoch, ap.Lag = all[i].start, all[i].part.Epoch, all[i].lag
			}
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

func topicsOf(all []progress) (named []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) {
	for i, p := range all {
		if i == 0 || all[i-1].Topic != p.Topic {
			named = append(named, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: p.part.Topic.Name})
		}
		t := &named[len(named)-1]
		t.Partitions = append(t.Partitions, p.Index)
	}
	return named
}

// topicID returns the id of a topic, zero if there is none.
func (c *Coordinator) topicID(name string) (id [16]byte) {
	if t := c.cfg.Topics.Named(name); t != nil {
		return t.ID
	}
	return id
}

// AlterOffsets sets start offsets of a group without members, and forgets the records in flight.
func (c *Coordinator) AlterOffsets(ctx context.Context, req *kmsg.AlterShareGroupOffsetsRequest) *kmsg.AlterShareGroupOffsetsResponse {
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	starts := make(map[Partition]int64)
	for _, rt := range req.Topics {
		at := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: rt.Topic, TopicID: c.topicID(rt.Topic)}
		for _, rp := range rt.Partitions {
			p, ap := Partition{at.TopicID, rp.Partition}, kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: rp.Partition}
			if _, err := c.find(p); err != nil {
				ap.ErrorCode, ap.ErrorMessage = kerr.UnknownTopicOrPartition.Code, &kerr.UnknownTopicOrPartition.Description
			} else {
				starts[p] = max(rp.StartOffset, unset)
			}
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	resp.ErrorCode, resp.ErrorMessage = c.whileEmpty(ctx, req.GroupID, true, func() error {
		return c.create(ctx, req.GroupID, func(c *core) {
			for _, p := range slices.SortedFunc(maps.Keys(starts), Partition.compare) {
				c.reset(key{req.GroupID, p}, starts[p])
			}
		})
	})
	if resp.ErrorCode != 0 {
		resp.Topics = nil
		return resp
	}
	c.cfg.Logger.Info("start offsets of a share group changed", "group", req.GroupID, "partitions", len(starts))
	return resp
}

// DeleteOffsets deletes the share partitions of the given topics from a group without members.
func (c *Coordinator) DeleteOffsets(ctx context.Context, req *kmsg.DeleteShareGroupOffsetsRequest) *kmsg.DeleteShareGroupOffsetsResponse {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	unwanted := make(map[[16]byte]bool)
	for _, rt := range req.Topics {
		unwanted[c.topicID(rt.Topic)] = true
	}
	var dropped map[[16]byte]bool
	resp.ErrorCode, resp.ErrorMessage = c.whileEmpty(ctx, req.GroupID, false, func() (err error) {
		dropped, err = ask(ctx, c, req.GroupID, func(c *core) (map[[16]byte]bool, uint64) {
			dropped := c.drop(req.GroupID, func(p Partition) bool { return unwanted[p.Topic] })
			return dropped, c.seq
		})
		return err
	})
	if resp.ErrorCode != 0 {
		return resp
	}
	for _, rt := range req.Topics {
		at := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: rt.Topic}
		if id := c.topicID(rt.Topic); dropped[id] {
			at.TopicID = id
		} else {
			at.ErrorCode, at.ErrorMessage = kerr.UnknownTopicOrPartition.Code, new("The group has no offsets of the topic.")
		}
		resp.Topics = append(resp.Topics, at)
	}
	c.cfg.Logger.Info("start offsets of a share group deleted", "group", req.GroupID, "topics", len(dropped))
	return resp
}

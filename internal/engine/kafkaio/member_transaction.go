// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	core "github.com/millrace/millrace/internal/engine/kafkaio/member"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// ErrGivenAway reports that a transaction cannot be committed, because some of its input partitions have been
// reassigned to another member.
var ErrGivenAway = errors.New("partitions of the transaction were given to another instance")

// commitWithin adds offsets to a transaction. It fails with ErrGivenAway unless the member still owns all their
// partitions. Leaving out the offset of a lost partition would not be enough: the transaction holds results of that
// partition, and its new owner will produce the same results again.
func (m *member) commitWithin(ctx context.Context, t *transactions, p batch.Producer, offsets map[Partition]Position) error {
	defer m.kafka.logIfSlow(t.id, "the group's coordinator to take its offsets")()
	offsets = maps.Clone(offsets)
	m.mu.Lock()
	// Drop the offsets of deleted topics.
	maps.DeleteFunc(offsets, func(p Partition, _ Position) bool { return !slices.Contains(m.topics, p.Topic) })
	m.mu.Unlock()
	mine := m.group.commit(offsets)
	if t.client.announces {
		if err := t.addOffsets(ctx, p, m.kafka.cfg.Group); err != nil {
			return err
		}
	}
	for _, chunk := range splitOffsets(m.kafka.cfg.Group, offsets) {
		if err := m.commitChunkWithin(ctx, t, p, mine, chunk); err != nil {
			return fmt.Errorf("add offsets: %w", err)
		}
	}
	return nil
}

func (m *member) commitChunkWithin(ctx context.Context, t *transactions, p batch.Producer, mine *core.Commit, offsets map[Partition]Position) error {
	for try := 1; len(offsets) > 0; try++ {
		// Read the generation first. If it were read after the ownership check, it could be a later generation, in
		// which the member no longer owns the partitions.
		id, generation, _ := m.group.standing()
		if !m.owns(mine, offsets) {
			return ErrGivenAway
		}
		waited, err := m.session.await(ctx)
		if err != nil {
			return err
		}
		if waited {
			try--
			continue
		}
		again, unknown, err := m.sendWithin(ctx, t, p, id, generation, offsets)
		if err != nil || !again {
			return err
		}
		if try >= unknownTries && len(unknown) > 0 { // omitting an offset would make its records be processed twice
			return fmt.Errorf("the group does not know the topics %v: %w", unknown, ErrGivenAway)
		}
		if err := wait(ctx, try); err != nil {
			return err
		}
	}
	return nil
}

// owns reports whether the member has owned all partitions continuously since the commit began.
func (m *member) owns(mine *core.Commit, offsets map[Partition]Position) bool {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	for p := range offsets {
		if !mine.Holds(p) && !mutant.On(mutant.CommitWhatWasGivenAway) {
			return false
		}
	}
	return true
}

// sendWithin sends a TxnOffsetCommit request. again reports that some offsets must be retried, and unknown lists the
// topics that the coordinator does not know.
func (m *member) sendWithin(ctx context.Context, t *transactions, p batch.Producer, id string, generation int32, offsets map[Partition]Position) (again bool, unknown []string, _ error) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = t.id, m.kafka.cfg.Group, p.ID, p.Epoch
	req.MemberID, req.Generation = id, generation
	if m.cfg.Instance != "" {
		req.InstanceID = &m.cfg.Instance
	}
	for topic, parts := range byTopic(offsets) {
		rt := kmsg.NewTxnOffsetCommitRequestTopic()
		rt.Topic = topic
		for _, part := range parts {
			at := offsets[part]
			rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			rp.Partition, rp.Offset, rp.LeaderEpoch = part.Num, at.Offset, at.Epoch
			if at.Metadata != "" {
				rp.Metadata = &at.Metadata
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		req.Topics = append(req.Topics, rt)
	}
	resp, err := req.RequestWith(ctx, requestor{t.client.kafka})
	if err != nil {
		return false, nil, err
	}
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			err := kerr.ErrorForCode(rp.ErrorCode)
			switch core.Judge(err) {
			case core.Done:
			case core.Fenced:
				return false, nil, ErrFenced
			case core.Again:
				again = true
				if errors.Is(err, kerr.UnknownTopicOrPartition) {
					unknown = append(unknown, rt.Topic)
				}
			case core.Failed:
				return false, nil, fmt.Errorf("%s-%d: %w", rt.Topic, rp.Partition, clientconfig.Needs("READ", err))
			}
		}
	}
	return again, unknown, nil
}

// addOffsets adds the group's offsets to the open transaction.
func (t *transactions) addOffsets(ctx context.Context, p batch.Producer, group string) error {
	for try := 1; ; try++ {
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = t.id, p.ID, p.Epoch, group
		resp, err := req.RequestWith(ctx, requestor{t.client.kafka})
		if err != nil {
			return err
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			return nil
		}
		if !retryTxn(ctx, err, try) {
			return fmt.Errorf("add the group's offsets to the transaction: %w", clientconfig.Needs("READ", err))
		}
	}
}

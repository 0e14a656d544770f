// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// Verify asks the transaction coordinator whether a transaction is open and includes a partition of the offsets topic.
// It returns an error code.
type Verify func(partition int32) int16

// PartitionOf is the partition of __consumer_offsets that holds a group.
func (c *Coordinator) PartitionOf(group string) int32 { return c.partitionOf(group) }

// TxnOffsetCommit stores offsets as pending until their transaction ends, and returns once they are in the log. It
// calls the function verify before a transaction first writes to the group's partition of __consumer_offsets. If the
// transaction ends after that call but before the offsets are stored, verify is called again. Without the second call,
// the offsets would stay pending forever. Since v6, topics are identified by id.
func (c *Coordinator) TxnOffsetCommit(ctx context.Context, req *kmsg.TxnOffsetCommitRequest, verify Verify) *kmsg.TxnOffsetCommitResponse {
	p := c.partitionOf(req.Group)
	e := c.txnCommit(req)
	if !slices.Contains(e.codes, errNone) { // nothing is committed
		resp := commitFailure(e.req, errNone)
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				resp.Topics[i].Partitions[j].ErrorCode = e.codes[i]
			}
		}
		return txnCommitted(req, resp)
	}
	for {
		a := c.ask(ctx, p, func(t token) event {
			e.token = t
			return e
		}).Wait(ctx)
		ticket, missing := a.Body.(uint64)
		switch {
		case a.Code != errNone:
			return txnCommitted(req, commitFailure(e.req, a.Code))
		case !missing:
			return txnCommitted(req, a.Body.(*kmsg.OffsetCommitResponse))
		}
		if code := verify(p); code != errNone {
			return txnCommitted(req, commitFailure(e.req, code))
		}
		e.ticket = ticket
	}
}

// txnCommit converts the request to a transactional commitEvent.
func (c *Coordinator) txnCommit(req *kmsg.TxnOffsetCommitRequest) commitEvent {
	byName := kmsg.NewPtrOffsetCommitRequest()
	byName.Version = 8 // the newest version without topic ids and consumer group epochs
	byName.Group, byName.Generation, byName.MemberID, byName.InstanceID = req.Group, req.Generation, req.MemberID, req.InstanceID
	if req.Version < 3 {
		byName.Generation, byName.MemberID, byName.InstanceID = -1, "", nil
	}
	e := commitEvent{
		req: byName, exists: c.cfg.PartitionExists, names: make([]string, len(req.Topics)), codes: make([]int16, len(req.Topics)),
		txn: &machine.Transaction{ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch},
	}
	for i, t := range req.Topics {
		ct := kmsg.NewOffsetCommitRequestTopic()
		ct.Topic, ct.TopicID = t.Topic, t.TopicID
		version := byName.Version
		if req.Version >= 6 {
			version = 10
		}
		e.names[i], e.codes[i] = c.commitTopic(version, ct)
		for _, p := range t.Partitions {
			cp := kmsg.NewOffsetCommitRequestTopicPartition()
			cp.Partition, cp.Offset, cp.LeaderEpoch, cp.Metadata = p.Partition, p.Offset, p.LeaderEpoch, p.Metadata
			if req.Version < 2 {
				cp.LeaderEpoch = -1
			}
			ct.Partitions = append(ct.Partitions, cp)
		}
		byName.Topics = append(byName.Topics, ct)
	}
	return e
}

// txnCommitted converts an OffsetCommit response to the TxnOffsetCommit response for req.
func txnCommitted(req *kmsg.TxnOffsetCommitRequest, done *kmsg.OffsetCommitResponse) *kmsg.TxnOffsetCommitResponse {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	resp.Version = req.Version
	for _, t := range done.Topics {
		rt := kmsg.NewTxnOffsetCommitResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rp := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, p.ErrorCode
			if rp.ErrorCode == errStaleMemberEpoch && req.Version < 6 { // older producers do not know the code
				rp.ErrorCode = errIllegalGeneration
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// EndTransaction ends a producer's transaction in one partition of __consumer_offsets, which commits or discards its
// pending offsets. It returns an error code once the marker is in the log.
func (c *Coordinator) EndTransaction(ctx context.Context, partition int32, txn machine.Transaction) int16 {
	return one(ctx, c, partition, func(t token) event { return endEvent{token: t, txn: txn} }, func(code int16) int16 { return code })
}

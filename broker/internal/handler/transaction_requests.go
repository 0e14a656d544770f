// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/broker/internal/txn"
	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// The requests for the transaction coordinator: see package txn.

// fencedCode replaces PRODUCER_FENCED with INVALID_PRODUCER_EPOCH if the argument old is set. Callers set it for
// request versions that predate PRODUCER_FENCED.
func fencedCode(old bool, code int16) int16 {
	if old && code == kerr.ProducerFenced.Code {
		return kerr.InvalidProducerEpoch.Code
	}
	return code
}

// endTxn is EndTxn (26), versions 0-5.
func (h *transactionAPI) endTxn(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.EndTxnRequest)
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	if resp.ErrorCode = codeOf(h.auth.authorize(r, acl.Write, acl.TransactionalID(req.TransactionalID))); resp.ErrorCode != 0 {
		return resp
	}
	if req.Version < 5 && h.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
		return nil
	}
	c, code := h.txns.Coordinator(ctx)
	if resp.ErrorCode = code; code == 0 {
		resp = c.EndTxn(ctx, req)
	}
	resp.ErrorCode = fencedCode(req.Version < 2, resp.ErrorCode)
	failpoint.Hit(failpoint.TxnAnswer)
	return resp
}

// addOffsetsToTxn is AddOffsetsToTxn (25), versions 0-4.
func (h *transactionAPI) addOffsetsToTxn(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AddOffsetsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	if resp.ErrorCode = codeOf(h.authorizeTxnOffsets(r, req.TransactionalID, req.Group)); resp.ErrorCode != 0 {
		return resp
	}
	if h.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
		return nil
	}
	at := []txn.Partition{{Topic: statelog.OffsetsTopic, Index: h.groups.PartitionOf(req.Group)}}
	code := h.txns.Add(ctx, statelog.Addition{ID: []byte(req.TransactionalID), ProducerID: req.ProducerID, Epoch: req.ProducerEpoch, Partitions: at, Version: 1})[0]
	resp.ErrorCode = fencedCode(req.Version < 2, code)
	return resp
}

// authorizeTxnOffsets authorizes committing a group's offsets in a transaction.
func (h *transactionAPI) authorizeTxnOffsets(r *request, transactionalID, group string) error {
	if err := h.auth.authorize(r, acl.Write, acl.TransactionalID(transactionalID)); err != nil {
		return err
	}
	return h.auth.authorize(r, acl.Read, acl.Group(group))
}

// addPartitionsToTxn is AddPartitionsToTxn (24), versions 0-5. From version 4, only brokers send it, for several
// transactions at once.
func (h *transactionAPI) addPartitionsToTxn(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AddPartitionsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if req.Version < 4 {
		err := h.auth.authorize(r, acl.Write, acl.TransactionalID(req.TransactionalID))
		check := func(topic string) error {
			if err != nil {
				return err
			}
			return h.auth.authorize(r, acl.Write, acl.Topic(topic))
		}
		if err == nil && h.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
			return nil
		}
		one := kmsg.NewAddPartitionsToTxnRequestTransaction()
		one.TransactionalID, one.ProducerID, one.ProducerEpoch = req.TransactionalID, req.ProducerID, req.ProducerEpoch
		for _, t := range req.Topics {
			one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		for _, t := range h.addPartitionsOf(ctx, &one, req.Version, check).Topics {
			rt := kmsg.NewAddPartitionsToTxnResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p.Partition, ErrorCode: p.ErrorCode})
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp
	}
	if resp.ErrorCode = codeOf(h.auth.authorize(r, acl.ClusterAction, acl.Cluster())); resp.ErrorCode != 0 {
		return resp
	}
	for i := range req.Transactions {
		resp.Transactions = append(resp.Transactions, h.addPartitionsOf(ctx, &req.Transactions[i], req.Version, func(string) error { return nil }))
	}
	return resp
}

// addPartitionsOf adds the partitions of one transaction, all or none. The function check authorizes each topic.
func (h *transactionAPI) addPartitionsOf(ctx context.Context, t *kmsg.AddPartitionsToTxnRequestTransaction, version int16, check func(topic string) error) kmsg.AddPartitionsToTxnResponseTransaction {
	var all []txn.Partition
	failed := make(map[txn.Partition]int16)
	for _, rt := range t.Topics {
		rejected := codeOf(check(rt.Topic))
		for _, p := range rt.Partitions {
			at := txn.Partition{Topic: rt.Topic, Index: p}
			if all = append(all, at); rejected != 0 {
				failed[at] = rejected
			} else if !h.partitionExists(rt.Topic, p) {
				failed[at] = kerr.UnknownTopicOrPartition.Code
			}
		}
	}
	codes := make([]int16, len(all))
	switch {
	case len(failed) > 0:
		for i, p := range all {
			codes[i] = cmp.Or(failed[p], kerr.OperationNotAttempted.Code)
		}
	case len(all) > 0:
		codes = h.txns.Add(ctx, statelog.Addition{
			ID: []byte(t.TransactionalID), ProducerID: t.ProducerID, Epoch: t.ProducerEpoch, Partitions: all, Version: 1, Verify: t.VerifyOnly,
		})
	}
	resp := kmsg.NewAddPartitionsToTxnResponseTransaction()
	resp.TransactionalID = t.TransactionalID
	for _, rt := range t.Topics {
		at := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
		at.Topic = rt.Topic
		for _, p := range rt.Partitions {
			ap := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
			ap.Partition, ap.ErrorCode = p, fencedCode(version < 2, codes[0])
			codes = codes[1:]
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// txnOffsetCommit is TxnOffsetCommit (28), versions 0-6. From version 5, it also adds the group's offsets partition to
// the transaction.
func (h *transactionAPI) txnOffsetCommit(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.TxnOffsetCommitRequest)
	err := h.authorizeTxnOffsets(r, req.TransactionalID, req.Group)
	if err == nil && req.Version < 5 && h.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
		return nil
	}
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) bool { return len(t.Partitions) == 0 })
	rejected := removeRejected(&req.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) error {
		if err != nil {
			return err
		}
		return h.auth.authorizeTopic(r, acl.Read, req.Version >= 6, t.Topic, t.TopicID)
	}, func(t kmsg.TxnOffsetCommitRequestTopic, err error) kmsg.TxnOffsetCommitResponseTopic {
		at := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			at.Partitions = append(at.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: codeOf(err)})
		}
		return at
	})
	resp := h.groups.TxnOffsetCommit(ctx, req, func(partition int32) int16 {
		at := []txn.Partition{{Topic: statelog.OffsetsTopic, Index: partition}}
		code := h.txns.AddAtCoordinator(ctx, statelog.Addition{
			ID: []byte(req.TransactionalID), ProducerID: req.ProducerID, Epoch: req.ProducerEpoch, Partitions: at, Version: 2, Verify: req.Version < 5,
		})[0]
		if code == kerr.TransactionAbortable.Code && req.Version < 4 {
			return kerr.InvalidTxnState.Code
		}
		return fencedCode(true, code)
	})
	resp.Topics = append(resp.Topics, rejected...)
	return resp
}

// describeTransactions is DescribeTransactions (65), version 0.
func (h *transactionAPI) describeTransactions(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	resp.TransactionStates = removeRejected(&req.TransactionalIDs, func(id string) error {
		return h.auth.authorize(r, acl.Describe, acl.TransactionalID(id))
	}, func(id string, err error) kmsg.DescribeTransactionsResponseTransactionState {
		return kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: codeOf(err)}
	})
	if len(req.TransactionalIDs) == 0 {
		return resp
	}
	c, code := h.txns.Coordinator(ctx)
	if code == 0 {
		for _, d := range c.DescribeTransactions(ctx, req).TransactionStates {
			d.Topics = slices.DeleteFunc(d.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !h.auth.mayDescribe(r, t.Topic)
			})
			resp.TransactionStates = append(resp.TransactionStates, d)
		}
		return resp
	}
	for _, id := range req.TransactionalIDs {
		d := kmsg.NewDescribeTransactionsResponseTransactionState()
		d.TransactionalID, d.ErrorCode = id, code
		resp.TransactionStates = append(resp.TransactionStates, d)
	}
	return resp
}

// listTransactions is ListTransactions (66), versions 0-2.
func (h *transactionAPI) listTransactions(ctx context.Context, r *request) kmsg.Response {
	resp := h.txns.List(ctx, r.Request.(*kmsg.ListTransactionsRequest))
	resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
		return !h.auth.allows(r, acl.Describe, acl.TransactionalID(t.TransactionalID))
	})
	return resp
}

// writeTxnMarkers is WriteTxnMarkers (27), versions 1-2. Admin tools use it to end hanging transactions, which no
// coordinator knows.
func (h *transactionAPI) writeTxnMarkers(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.WriteTxnMarkersRequest)
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	var rejected int16
	if !h.auth.allows(r, acl.Alter, acl.Cluster()) {
		rejected = codeOf(h.auth.authorize(r, acl.ClusterAction, acl.Cluster()))
	}
	for _, m := range req.Markers {
		rm := kmsg.NewWriteTxnMarkersResponseMarker()
		rm.ProducerID = m.ProducerID
		marker := txn.Marker{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Committed}
		for _, t := range m.Topics {
			rt := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				rp := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
				rp.Partition = p
				if rp.ErrorCode = rejected; rejected == 0 {
					rp.ErrorCode = codeOf(h.txns.WriteMarker(ctx, marker, txn.Partition{Topic: t.Topic, Index: p}))
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			rm.Topics = append(rm.Topics, rt)
		}
		resp.Markers = append(resp.Markers, rm)
	}
	return resp
}

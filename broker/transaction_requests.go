// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/txn"
	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// The requests that the transaction coordinator answers: see package txn.

// fencedFor is code as clients of a request know it that is older than PRODUCER_FENCED.
func fencedFor(old bool, code int16) int16 {
	if old && code == kerr.ProducerFenced.Code {
		return kerr.InvalidProducerEpoch.Code
	}
	return code
}

// endTxn is EndTxn (26), versions 0-5.
func (b *Broker) endTxn(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.EndTxnRequest)
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	if resp.ErrorCode = codeOf(b.authorize(r, acl.Write, acl.TransactionalID(req.TransactionalID))); resp.ErrorCode != 0 {
		return resp
	}
	if req.Version < 5 && b.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
		return nil
	}
	c, code := b.transactionCoordinator(ctx)
	if resp.ErrorCode = code; code == 0 {
		resp = c.EndTxn(ctx, req)
	}
	resp.ErrorCode = fencedFor(req.Version < 2, resp.ErrorCode)
	failpoint.Hit(failpoint.TxnAnswer)
	return resp
}

// addOffsetsToTxn is AddOffsetsToTxn (25), versions 0-4.
func (b *Broker) addOffsetsToTxn(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AddOffsetsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	if resp.ErrorCode = codeOf(b.authorizeTxnOffsets(r, req.TransactionalID, req.Group)); resp.ErrorCode != 0 {
		return resp
	}
	if b.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
		return nil
	}
	at := []txn.Partition{{Topic: offsetsTopic, Index: b.groups.PartitionOf(req.Group)}}
	code := b.addToTransaction(ctx, txnAdd{ID: []byte(req.TransactionalID), ProducerID: req.ProducerID, Epoch: req.ProducerEpoch, Partitions: at, Version: 1})[0]
	resp.ErrorCode = fencedFor(req.Version < 2, code)
	return resp
}

// authorizeTxnOffsets checks the right to commit a group's offsets in a transaction.
func (b *Broker) authorizeTxnOffsets(r *request, transactionalID, group string) error {
	if err := b.authorize(r, acl.Write, acl.TransactionalID(transactionalID)); err != nil {
		return err
	}
	return b.authorize(r, acl.Read, acl.Group(group))
}

// addPartitionsToTxn is AddPartitionsToTxn (24), versions 0-5. Since 4 other brokers send it, for several transactions.
func (b *Broker) addPartitionsToTxn(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.AddPartitionsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if req.Version < 4 {
		err := b.authorize(r, acl.Write, acl.TransactionalID(req.TransactionalID))
		check := func(topic string) error {
			if err != nil {
				return err
			}
			return b.authorize(r, acl.Write, acl.Topic(topic))
		}
		if err == nil && b.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
			return nil
		}
		one := kmsg.NewAddPartitionsToTxnRequestTransaction()
		one.TransactionalID, one.ProducerID, one.ProducerEpoch = req.TransactionalID, req.ProducerID, req.ProducerEpoch
		for _, t := range req.Topics {
			one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		for _, t := range b.addPartitionsOf(ctx, &one, req.Version, check).Topics {
			rt := kmsg.NewAddPartitionsToTxnResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p.Partition, ErrorCode: p.ErrorCode})
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp
	}
	if resp.ErrorCode = codeOf(b.authorize(r, acl.ClusterAction, acl.Cluster())); resp.ErrorCode != 0 {
		return resp
	}
	for i := range req.Transactions {
		resp.Transactions = append(resp.Transactions, b.addPartitionsOf(ctx, &req.Transactions[i], req.Version, func(string) error { return nil }))
	}
	return resp
}

// addPartitionsOf adds all partitions of one transaction, or none. check may refuse a topic.
func (b *Broker) addPartitionsOf(ctx context.Context, t *kmsg.AddPartitionsToTxnRequestTransaction, version int16, check func(topic string) error) kmsg.AddPartitionsToTxnResponseTransaction {
	var all []txn.Partition
	failed := make(map[txn.Partition]int16)
	for _, rt := range t.Topics {
		refused := codeOf(check(rt.Topic))
		for _, p := range rt.Partitions {
			at := txn.Partition{Topic: rt.Topic, Index: p}
			if all = append(all, at); refused != 0 {
				failed[at] = refused
			} else if !b.partitionExists(rt.Topic, p) {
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
		codes = b.addToTransaction(ctx, txnAdd{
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
			ap.Partition, ap.ErrorCode = p, fencedFor(version < 2, codes[0])
			codes = codes[1:]
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// txnOffsetCommit is TxnOffsetCommit (28), versions 0-6. Since 5 it adds the group's offsets to the transaction itself.
func (b *Broker) txnOffsetCommit(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.TxnOffsetCommitRequest)
	err := b.authorizeTxnOffsets(r, req.TransactionalID, req.Group)
	if err == nil && req.Version < 5 && b.late.isLate(ctx, r, req.ProducerID, req.ProducerEpoch) {
		return nil
	}
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) bool { return len(t.Partitions) == 0 })
	refused := sift(&req.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) error {
		if err != nil {
			return err
		}
		return b.authorizeTopic(r, acl.Read, req.Version >= 6, t.Topic, t.TopicID)
	}, func(t kmsg.TxnOffsetCommitRequestTopic, err error) kmsg.TxnOffsetCommitResponseTopic {
		at := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			at.Partitions = append(at.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: codeOf(err)})
		}
		return at
	})
	resp := b.groups.TxnOffsetCommit(ctx, req, func(partition int32) int16 {
		at := []txn.Partition{{Topic: offsetsTopic, Index: partition}}
		code := b.addAtCoordinator(ctx, txnAdd{
			ID: []byte(req.TransactionalID), ProducerID: req.ProducerID, Epoch: req.ProducerEpoch, Partitions: at, Version: 2, Verify: req.Version < 5,
		})[0]
		if code == kerr.TransactionAbortable.Code && req.Version < 4 {
			return kerr.InvalidTxnState.Code
		}
		return fencedFor(true, code)
	})
	resp.Topics = append(resp.Topics, refused...)
	return resp
}

// describeTransactions is DescribeTransactions (65), version 0.
func (b *Broker) describeTransactions(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	resp.TransactionStates = sift(&req.TransactionalIDs, func(id string) error {
		return b.authorize(r, acl.Describe, acl.TransactionalID(id))
	}, func(id string, err error) kmsg.DescribeTransactionsResponseTransactionState {
		return kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: codeOf(err)}
	})
	if len(req.TransactionalIDs) == 0 {
		return resp
	}
	c, code := b.transactionCoordinator(ctx)
	if code == 0 {
		for _, d := range c.DescribeTransactions(ctx, req).TransactionStates {
			d.Topics = slices.DeleteFunc(d.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool { return !b.describes(r, t.Topic) })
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
func (b *Broker) listTransactions(ctx context.Context, r *request) kmsg.Response {
	resp := b.transactionsAs(ctx, r.Request.(*kmsg.ListTransactionsRequest))
	resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
		return !b.allows(r, acl.Describe, acl.TransactionalID(t.TransactionalID))
	})
	return resp
}

// transactionsAs lists transactional ids. To look for some is no reason to begin.
func (b *Broker) transactionsAs(ctx context.Context, req *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	if c := b.txns.running.Load(); c != nil {
		return c.ListTransactions(ctx, req)
	}
	return txn.NoTransactions(req)
}

// writeTxnMarkers is WriteTxnMarkers (27), versions 1-2: tools end transactions with it that no coordinator knows of.
func (b *Broker) writeTxnMarkers(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.WriteTxnMarkersRequest)
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	var refused int16
	if !b.allows(r, acl.Alter, acl.Cluster()) {
		refused = codeOf(b.authorize(r, acl.ClusterAction, acl.Cluster()))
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
				if rp.ErrorCode = refused; refused == 0 {
					rp.ErrorCode = b.writeMarker(ctx, marker, txn.Partition{Topic: t.Topic, Index: p})
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			rm.Topics = append(rm.Topics, rt)
		}
		resp.Markers = append(resp.Markers, rm)
	}
	return resp
}

func (b *Broker) writeMarker(ctx context.Context, m txn.Marker, p txn.Partition) int16 {
	logs := (*txnLogs)(b)
	part := logs.find(p)
	if part == nil {
		return kerr.UnknownTopicOrPartition.Code
	}
	if !part.Leads() {
		return kerr.NotLeaderForPartition.Code
	}
	end, err := logs.mark(ctx, part, markerAt(m, txn.Place{}))
	if end > 0 {
		err = part.Flush(ctx, end)
	}
	if err != nil || b.cluster == nil {
		return codeOf(err)
	}
	return codeOf(part.AwaitInSync(ctx, part.Log.LogEndOffset()))
}

// beginTransactions appends the batches that begin a transaction in their partition: the coordinator is told of them, or,
// for older clients, which tell it themselves, asked. It reports whether there were any: some may have to ask again.
func (b *Broker) beginTransactions(ctx context.Context, req *kmsg.ProduceRequest, work []appending) bool {
	var first []*appending
	var partitions []txn.Partition
	for i := range work {
		if w := &work[i]; w.first != nil {
			first = append(first, w)
			partitions = append(partitions, txn.Partition{Topic: w.part.Topic.Name, Index: w.part.Index})
		}
	}
	if len(first) == 0 {
		return false
	}
	h := first[0].first.Header // all batches of a request are of one producer
	codes := b.addAtCoordinator(ctx, txnAdd{
		ID: []byte(*req.TransactionID), ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Partitions: partitions, Version: 2, Verify: req.Version < 12,
	})
	for i, w := range first {
		err := verified(req.Version, codes[i])
		if b := w.first; b.ProducerID != h.ProducerID || b.ProducerEpoch != h.ProducerEpoch {
			err = kerr.InvalidProducerIDMapping
		}
		if err == nil {
			w.took(w.part.Append(w.first))
			failpoint.Hit(failpoint.TxnFirstBatch)
			continue
		}
		w.first = nil
		w.refused(err)
	}
	return true
}

// verified is what an answer of the coordinator means for a producer.
func verified(version, code int16) error {
	switch code {
	case 0:
		return nil
	case kerr.ProducerFenced.Code:
		return kerr.InvalidProducerEpoch
	case kerr.TransactionAbortable.Code:
		if version < 11 {
			return refusal.New(kerr.InvalidTxnState, "Partition was not added to the transaction")
		}
	case kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code:
		return kerr.NotEnoughReplicas
	case kerr.ConcurrentTransactions.Code:
		if version < 12 {
			return kerr.NotEnoughReplicas
		}
	}
	return kerr.ErrorForCode(code)
}

// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/internal/txn"
	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/kafka/acl"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// Produce (0), versions 3-13. As in Kafka 4, versions 0-2 are advertised but rejected. Each partition takes one record
// batch of format v2.

// A batchAppend is the append of one batch to one partition, with its outcome.
type batchAppend struct {
	part          *topics.Partition
	batch         []byte
	acksAll       bool                      // acks=all
	noZstd        bool                      // the request's version predates zstd
	check         func(seglog.Record) error // the application's record check, or nil
	resp          *kmsg.ProduceResponseTopicPartition
	firstOfTxn    *seglog.Batch // the batch, if it begins a transaction and awaits verification
	verifications int           // how often the transaction coordinator was asked about firstOfTxn
	end           int64         // offset after the batch, once appended
	err           error

	unpackers *unpackers // shared by all requests
}

func (h *produceAPI) produce(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ProduceRequest)
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	work := h.plan(r, req, resp)
	if mutant.On(mutant.AckBeforeAppend) {
		return h.respondBeforeAppend(work, resp)
	}
	for i := range work {
		h.appendBatch(&work[i])
	}
	for h.beginTransactions(ctx, req, work) {
	}
	if h.cluster != nil {
		h.retryIfDeposed(work)
	}
	start := time.Now()
	flushAll(context.WithoutCancel(ctx), work)
	if req.Acks == -1 {
		awaitAll(ctx, work, time.Duration(req.TimeoutMillis)*time.Millisecond)
	}
	r.conn.Timing.Waited(start)
	for i := range work {
		h.report(&work[i], r)
		h.hintLeader(&work[i], r, resp)
	}
	if req.Acks == 0 {
		r.closeErr = firstError(resp)
		return nil
	}
	return resp
}

// keepLastBatches keeps only the last batch for a partition that is named several times. As in Kafka, the other batches
// are dropped and get no result.
func keepLastBatches(t *kmsg.ProduceRequestTopic) {
	if len(t.Partitions) < 2 || surelyDistinct(t.Partitions) {
		return
	}
	last := make(map[int32]int, len(t.Partitions))
	for j := range t.Partitions {
		last[t.Partitions[j].Partition] = j
	}
	kept := t.Partitions[:0]
	for j, p := range t.Partitions {
		if last[p.Partition] == j {
			kept = append(kept, p)
		}
	}
	t.Partitions = kept
}

// surelyDistinct reports whether the partition numbers differ in their low 12 bits, which proves that none is repeated.
// This test is cheaper than a map, and succeeds for most requests.
func surelyDistinct(partitions []kmsg.ProduceRequestTopicPartition) bool {
	var seen [64]uint64
	for i := range partitions {
		n := uint32(partitions[i].Partition)
		word, bit := &seen[n/64%64], uint64(1)<<(n%64)
		if *word&bit != 0 {
			return false
		}
		*word |= bit
	}
	return true
}

// firstError returns the first error in a response. It is used for acks=0, where the response is not sent. As in Kafka,
// the error closes the connection, so that the client refreshes its metadata.
func firstError(resp *kmsg.ProduceResponse) error {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if code := resp.Topics[i].Partitions[j].ErrorCode; code != 0 {
				return fmt.Errorf("produce with acks=0: %w", kerr.ErrorForCode(code))
			}
		}
	}
	return nil
}

// plan pairs each batch with its partition and its entry in the response.
func (h *produceAPI) plan(r *request, req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse) []batchAppend {
	rejected := h.checkRequest(r, req)
	var work []batchAppend
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.ProduceRequestTopic) bool { return len(t.Partitions) == 0 })
	resp.Topics = make([]kmsg.ProduceResponseTopic, len(req.Topics))
	for i := range req.Topics {
		rt, at := &req.Topics[i], &resp.Topics[i]
		keepLastBatches(rt)
		at.Default()
		at.Topic, at.TopicID = rt.Topic, rt.TopicID
		at.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(rt.Partitions))
		t, code := lookup(h.topics, req.Version >= 13, rt.Topic, rt.TopicID)
		err := rejected
		if err == nil {
			err = h.auth.authorizeFound(r, acl.Write, req.Version >= 13, rt.Topic, t)
		}
		text := message(err)
		work = slices.Grow(work, len(rt.Partitions))
		for j := range rt.Partitions {
			ap := &at.Partitions[j]
			ap.Default()
			ap.Partition, ap.BaseOffset = rt.Partitions[j].Partition, -1
			switch {
			case err != nil:
				ap.ErrorCode, ap.ErrorMessage = codeOf(err), text
			case code != 0:
				ap.ErrorCode = code
			case t.Partition(ap.Partition) == nil:
				ap.ErrorCode = kerr.UnknownTopicOrPartition.Code
			default:
				work = append(work, batchAppend{
					part: t.Partition(ap.Partition), batch: rt.Partitions[j].Records, acksAll: req.Acks == -1, noZstd: req.Version < 7, resp: ap,
					check: h.hooks.RecordCheck(r.conn.Principal, t.Name, ap.Partition), unpackers: h.unpackers,
				})
			}
		}
	}
	return work
}

// checkRequest returns an error that applies to the whole request, or nil.
func (h *produceAPI) checkRequest(r *request, req *kmsg.ProduceRequest) error {
	switch {
	case req.Acks < -1 || req.Acks > 1:
		return kerr.InvalidRequiredAcks
	case !hasTransaction(req):
		return nil
	case req.TransactionID == nil:
		return kerr.TransactionalIDAuthorizationFailed
	default:
		return h.auth.authorize(r, acl.Write, acl.TransactionalID(*req.TransactionID))
	}
}

// hasTransaction reports whether any batch of req is transactional.
func hasTransaction(req *kmsg.ProduceRequest) bool {
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			if h, err := seglog.ParseHeader(req.Topics[i].Partitions[j].Records); err == nil && h.Transactional() {
				return true
			}
		}
	}
	return false
}

func (h *produceAPI) appendBatch(w *batchAppend) { w.finish(tryAppend(w)) }

// reject records err as the outcome of the append. If the log already has the batch from an earlier attempt, the append
// succeeds instead.
func (w *batchAppend) reject(err error) {
	var original seglog.Appended
	written := false
	// A follower records the rejection too, because it may be the leader when the producer's next batch arrives.
	if w.part.Log != nil {
		original, written = w.part.Log.Refuse(w.batch, time.Now())
	}
	if !written || !w.part.Leads() {
		w.err = err
		return
	}
	w.resp.ErrorRecords = nil
	w.finish(original, nil)
}

// finish records the outcome of an append, unless the batch first needs verification by the transaction coordinator.
func (w *batchAppend) finish(a seglog.Appended, err error) {
	// A verification is retried if the marker of the producer's previous transaction arrives in the middle of it,
	// because that marker invalidates the result (see [seglog.Batch]).
	const maxVerifications = 3
	if errors.Is(err, seglog.ErrUnverified) && w.verifications < maxVerifications {
		w.firstOfTxn.Ticket = a.Ticket
		w.verifications++
		return
	}
	w.firstOfTxn = nil
	if err != nil {
		w.reject(err)
		return
	}
	w.end = a.LastOffset + 1
	w.resp.BaseOffset, w.resp.LogStartOffset, w.resp.LogAppendTime = a.BaseOffset, a.LogStartOffset, a.LogAppendTime
	if a.Duplicate {
		w.resp.LogAppendTime = a.MaxTimestamp // as in Kafka, whatever the topic's timestamp type
	}
}

func tryAppend(w *batchAppend) (seglog.Appended, error) {
	if !w.part.Leads() {
		return seglog.Appended{}, topics.ErrNotLeader
	}
	if s := w.part.State(); w.acksAll && s.UnderMinISR() {
		return seglog.Appended{}, fmt.Errorf("%w: %d are in sync, and min.insync.replicas is %d", kerr.NotEnoughReplicas, len(s.ISR), s.MinISR)
	}
	cfg := w.part.Topic.Config()
	batch, err := checkBatch(w, cfg)
	if err == nil {
		batch, err = w.unpackers.Pack(cfg.Packing, batch, cfg.MaxMessageBytes)
	}
	if err != nil {
		return seglog.Appended{}, err
	}
	a, err := w.part.Append(&batch)
	if errors.Is(err, seglog.ErrUnverified) {
		w.firstOfTxn = new(batch)
	}
	if err != nil {
		return a, fmt.Errorf("append: %w", err)
	}
	return a, nil
}

// checkBatch validates the batch against the format and the topic's configs.
func checkBatch(w *batchAppend, cfg *conf.Topic) (seglog.Batch, error) {
	var none seglog.Batch
	if t := w.part.Topic; t.Internal {
		return none, fmt.Errorf("%w: %q is internal", topics.ErrInvalid, t.Name)
	}
	if len(w.batch) > cfg.MaxMessageBytes {
		return none, fmt.Errorf("%w: %d bytes, max.message.bytes is %d", seglog.ErrTooLarge, len(w.batch), cfg.MaxMessageBytes)
	}
	if err := checkFrame(w.batch); err != nil {
		return none, err
	}
	h, err := seglog.ParseHeader(w.batch)
	if err != nil {
		return none, err
	}
	if w.noZstd && h.Codec() == recordbatch.CodecZstd {
		return none, fmt.Errorf("%w: zstd needs version 7 of the request", seglog.ErrBadCodec)
	}
	return checkRecords(w, &h, cfg)
}

var errNoBatch = fmt.Errorf("%w: not one batch", seglog.ErrInvalidRecord)

// checkFrame checks that b is exactly one batch of format v2 with base offset 0. Its errors have Kafka's codes: bytes
// that cannot be read as a batch are INVALID_RECORD, and a batch that contradicts itself is CORRUPT_MESSAGE.
func checkFrame(b []byte) error {
	if len(b) < recordbatch.MagicEnd {
		return fmt.Errorf("%w: %d bytes are too few for a batch", errNoBatch, len(b))
	}
	const minMessageBytes = 26 // bytes of an empty message of format 0
	switch size, magic := recordbatch.Size(b), recordbatch.MagicOf(b); {
	case size < minMessageBytes || magic < 0 || magic > recordbatch.Magic:
		return nil // corrupt: package seglog reports that later
	case magic < recordbatch.Magic:
		return fmt.Errorf("%w: batch format %d", errNoBatch, magic)
	case size > int64(len(b)):
		return fmt.Errorf("%w: %d bytes of a batch of %d", errNoBatch, len(b), size)
	case size < recordbatch.HeaderSize:
		return nil // corrupt
	case size < int64(len(b)):
		return fmt.Errorf("%w: %d bytes follow it", errNoBatch, int64(len(b))-size)
	}
	switch h := recordbatch.ReadHeader(b); {
	case h.BaseOffset != 0:
		return fmt.Errorf("%w: the batch begins at offset %d", seglog.ErrInvalidRecord, h.BaseOffset)
	case h.LastOffsetDelta < 0 || h.Records < 0:
		return fmt.Errorf("%w: last offset delta %d, %d records", seglog.ErrInvalidRecord, h.LastOffsetDelta, h.Records)
	}
	return nil
}

var errMayNotLead = fmt.Errorf("%w, or can't confirm it: the controller does not respond", topics.ErrNotLeader)

// retryIfDeposed turns sequence and transaction state errors into a retriable error if this broker may have been
// replaced as leader. The new leader may have the missing batches and markers, and clients would interpret the original
// errors as data loss.
func (h *produceAPI) retryIfDeposed(work []batchAppend) {
	for i := range work {
		w := &work[i]
		if (errors.Is(w.err, seglog.ErrOutOfOrderSequence) || errors.Is(w.err, seglog.ErrTransactionState)) && h.cluster.Unconfirmed() {
			w.err = errMayNotLead
		}
	}
}

// flushAll syncs the appended batches whose flush policy requires it. It syncs all partitions concurrently, so that the
// disk can combine the fsyncs.
func flushAll(ctx context.Context, work []batchAppend) {
	var due []topics.Sync
	for i := range work {
		if w := &work[i]; w.err == nil && w.part.FlushIsDue() {
			due = append(due, topics.Sync{Part: w.part, End: w.end, Err: &w.err})
		}
	}
	if len(due) > 0 {
		server.WakePoller()
		topics.SyncAll(ctx, due)
	}
}

// awaitAll waits until the high watermark of each partition has passed its batch.
func awaitAll(ctx context.Context, work []batchAppend, timeout time.Duration) {
	if !slices.ContainsFunc(work, func(w batchAppend) bool { return w.err == nil && w.part.HighWatermark() < w.end }) {
		return // without followers there is never a wait, and a timer would slow a short request by 3%
	}
	ctx, cancel := context.WithTimeout(ctx, max(timeout, 0))
	defer cancel()
	for i := range work {
		if w := &work[i]; w.err == nil {
			w.err = w.part.AwaitInSync(ctx, w.end)
		}
	}
}

// report writes the error of an append, if any, to the response and to the log.
func (h *produceAPI) report(w *batchAppend, r *request) {
	if w.err == nil {
		return
	}
	w.resp.ErrorCode, w.resp.ErrorMessage = codeOf(w.err), message(w.err)
	w.resp.BaseOffset, w.resp.LogAppendTime = -1, -1
	if needsLogStart(w.err) {
		w.resp.LogStartOffset = w.part.Log.LogStartOffset()
	}
	w.part.Topic.Metrics.RefusedBatch()
	level := h.log.Debug
	if isStorage(w.resp.ErrorCode) {
		level = h.log.Error
	} else if w.check != nil && len(w.resp.ErrorRecords) > 0 || errors.Is(w.err, topics.ErrMirror) { // many clients hide the reason, so log it
		level = h.log.Warn
	}
	level("produce", "topic", w.part.Topic.Name, "partition", w.part.Index,
		"client_id", strings.ToValidUTF8(r.clientID, "?"), "err", w.err)
}

// hintLeader adds the current leader to the response if the producer has asked the wrong broker (KIP-951).
func (h *produceAPI) hintLeader(w *batchAppend, r *request, resp *kmsg.ProduceResponse) {
	if resp.Version < 10 || w.resp.ErrorCode != kerr.NotLeaderForPartition.Code || errors.Is(w.err, errMayNotLead) {
		return
	}
	p := w.part.Current()
	n, ok := h.liveNodes(r.conn.Listener).find(p.Leader)
	if !ok || p.Gone() != nil {
		return
	}
	w.resp.CurrentLeader.LeaderID, w.resp.CurrentLeader.LeaderEpoch = p.Leader, p.Epoch
	if !slices.ContainsFunc(resp.Brokers, func(listed kmsg.ProduceResponseBroker) bool { return listed.NodeID == n.id }) {
		resp.Brokers = append(resp.Brokers, kmsg.ProduceResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
}

// needsLogStart reports whether the response includes the log start offset with err. As in Kafka, it does if the
// partition was found and the batch was rejected for its contents.
func needsLogStart(err error) bool {
	if errors.Is(err, errNoBatch) {
		return false
	}
	for _, rejected := range []error{
		seglog.ErrInvalidRecord, errInvalidTimestamp, seglog.ErrOutOfOrderSequence,
		seglog.ErrInvalidProducerEpoch, seglog.ErrTransactionState,
	} {
		if errors.Is(err, rejected) {
			return true
		}
	}
	return false
}

// respondBeforeAppend implements the deliberate bug mutant.AckBeforeAppend.
func (h *produceAPI) respondBeforeAppend(work []batchAppend, resp *kmsg.ProduceResponse) kmsg.Response {
	for i := range work {
		w := &work[i]
		w.resp.BaseOffset = w.part.Log.LogEndOffset()
		w.batch = append([]byte(nil), w.batch...)
	}
	h.hooks.Go(func() {
		time.Sleep(20 * time.Millisecond) //nolint:forbidigo // a mistake on purpose
		for i := range work {
			late := work[i]
			late.resp = new(kmsg.ProduceResponseTopicPartition)
			h.appendBatch(&late)
		}
	})
	return resp
}

// beginTransactions appends the batches that are the first of a transaction in their partition. It first asks the
// coordinator to add these partitions to the transaction. Older clients add partitions themselves, so for them the
// coordinator only verifies that they have done so.
//
// The result reports whether there were any such batches. If so, the caller calls beginTransactions again, because a
// batch may need another verification.
func (h *produceAPI) beginTransactions(ctx context.Context, req *kmsg.ProduceRequest, work []batchAppend) bool {
	var first []*batchAppend
	var partitions []txn.Partition
	for i := range work {
		if w := &work[i]; w.firstOfTxn != nil {
			first = append(first, w)
			partitions = append(partitions, txn.Partition{Topic: w.part.Topic.Name, Index: w.part.Index})
		}
	}
	if len(first) == 0 {
		return false
	}
	head := first[0].firstOfTxn.Header // all batches of a request have the same producer
	codes := h.txns.AddAtCoordinator(ctx, statelog.Addition{
		ID: []byte(*req.TransactionID), ProducerID: head.ProducerID, Epoch: head.ProducerEpoch, Partitions: partitions, Version: 2, Verify: req.Version < 12,
	})
	for i, w := range first {
		err := verificationError(req.Version, codes[i])
		if b := w.firstOfTxn; b.ProducerID != head.ProducerID || b.ProducerEpoch != head.ProducerEpoch {
			err = kerr.InvalidProducerIDMapping
		}
		if err == nil {
			w.finish(w.part.Append(w.firstOfTxn))
			failpoint.Hit(failpoint.TxnFirstBatch)
			continue
		}
		w.firstOfTxn = nil
		w.reject(err)
	}
	return true
}

// verificationError converts the coordinator's error code into the error for a Produce request of the given version.
func verificationError(version, code int16) error {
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

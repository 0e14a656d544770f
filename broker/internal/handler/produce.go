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

// Produce (0), versions 3-13; 0-2 are announced and refused, as by Kafka 4.
// Record batches of format v2 only, one a partition.

// An appending is one partition's part of a request.
type appending struct {
	part  *topics.Partition
	batch []byte
	all   bool                      // acks=all
	old   bool                      // the request is of a version without zstd
	check func(seglog.Record) error // the program's own, or nil
	resp  *kmsg.ProduceResponseTopicPartition
	first *seglog.Batch // the batch, if it is the first of a transaction: see beginTransactions
	asks  int           // how often first has needed the transaction coordinator
	end   int64         // offset after the batch, once appended
	err   error

	unpackers *unpackers // the broker's
}

func (h *produceAPI) produce(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ProduceRequest)
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	work := h.plan(r, req, resp)
	if mutant.On(mutant.AckBeforeAppend) {
		return h.answerBeforeAppend(work, resp)
	}
	for i := range work {
		h.appendBatch(&work[i])
	}
	for h.beginTransactions(ctx, req, work) {
	}
	if h.cluster != nil {
		h.doubtRefusals(work)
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
		r.hangUp = firstError(resp)
		return nil
	}
	return resp
}

// lastOfEach leaves the last batch for a partition that is named several times, as
// Kafka does: of the others nothing comes, an answer included.
func lastOfEach(t *kmsg.ProduceRequestTopic) {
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

// surelyDistinct reports whether the partitions differ in the low bits of their numbers, which takes no map.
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

// firstError is an error of an answer that will not be sent: the connection is
// closed instead, as Kafka does, so that the client looks where its topics are.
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

// plan pairs each batch with its partition and its place in the answer.
func (h *produceAPI) plan(r *request, req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse) []appending {
	refused := h.refuseProduce(r, req)
	var work []appending
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.ProduceRequestTopic) bool { return len(t.Partitions) == 0 })
	resp.Topics = make([]kmsg.ProduceResponseTopic, len(req.Topics))
	for i := range req.Topics {
		rt, at := &req.Topics[i], &resp.Topics[i]
		lastOfEach(rt)
		at.Default()
		at.Topic, at.TopicID = rt.Topic, rt.TopicID
		at.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(rt.Partitions))
		t, code := lookup(h.topics, req.Version >= 13, rt.Topic, rt.TopicID)
		err := refused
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
				work = append(work, appending{
					part: t.Partition(ap.Partition), batch: rt.Partitions[j].Records, all: req.Acks == -1, old: req.Version < 7, resp: ap,
					check: h.hooks.RecordCheck(r.conn.Principal, t.Name, ap.Partition), unpackers: h.unpackers,
				})
			}
		}
	}
	return work
}

// refuseProduce is the error of a request as a whole.
func (h *produceAPI) refuseProduce(r *request, req *kmsg.ProduceRequest) error {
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

// hasTransaction tells whether a batch of req is part of a transaction.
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

func (h *produceAPI) appendBatch(w *appending) { w.took(tryAppend(w)) }

// refused notes why a batch does not get into the log. If it is there already, that is no error.
func (w *appending) refused(err error) {
	var original seglog.Appended
	written := false
	if w.part.Log != nil { // of a follower too: it may lead when the producer's next batch comes
		original, written = w.part.Log.Refuse(w.batch, time.Now())
	}
	if !written || !w.part.Leads() {
		w.err = err
		return
	}
	w.resp.ErrorRecords = nil
	w.took(original, nil)
}

// took notes the end of an append. One that must wait for the transaction coordinator has none yet.
func (w *appending) took(a seglog.Appended, err error) {
	// The previous transaction's marker may come while the coordinator is asked, and spoils the ticket.
	const mostAsks = 3
	if errors.Is(err, seglog.ErrUnverified) && w.asks < mostAsks {
		w.first.Ticket = a.Ticket
		w.asks++
		return
	}
	w.first = nil
	if err != nil {
		w.refused(err)
		return
	}
	w.end = a.LastOffset + 1
	w.resp.BaseOffset, w.resp.LogStartOffset, w.resp.LogAppendTime = a.BaseOffset, a.LogStartOffset, a.LogAppendTime
	if a.Duplicate {
		w.resp.LogAppendTime = a.MaxTimestamp // as in Kafka, whatever the topic's timestamps are
	}
}

func tryAppend(w *appending) (seglog.Appended, error) {
	if !w.part.Leads() {
		return seglog.Appended{}, topics.ErrNotLeader
	}
	if s := w.part.State(); w.all && s.UnderMinISR() {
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
		w.first = new(batch)
	}
	if err != nil {
		return a, fmt.Errorf("append: %w", err)
	}
	return a, nil
}

// checkBatch validates the batch, and refuses what this topic does not take.
func checkBatch(w *appending, cfg *conf.Topic) (seglog.Batch, error) {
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
	if w.old && h.Codec() == recordbatch.CodecZstd {
		return none, fmt.Errorf("%w: zstd takes version 7 of the request", seglog.ErrBadCodec)
	}
	return checkRecords(w, &h, cfg)
}

var errNoBatch = fmt.Errorf("%w: not one batch", seglog.ErrInvalidRecord)

// checkFrame refuses what is not one batch of format v2 that begins at offset 0,
// with Kafka's code for it: what can't be read at all is an invalid record, what
// contradicts itself is corrupt.
func checkFrame(b []byte) error {
	if len(b) < recordbatch.MagicEnd {
		return fmt.Errorf("%w: %d bytes are no batch", errNoBatch, len(b))
	}
	const leastMessage = 26 // bytes of an empty message of format 0
	switch size, magic := recordbatch.Size(b), recordbatch.MagicOf(b); {
	case size < leastMessage || magic < 0 || magic > recordbatch.Magic:
		return nil // corrupt, which the log itself says
	case magic < recordbatch.Magic:
		return fmt.Errorf("%w: format %d of batches", errNoBatch, magic)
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

var errMayNotLead = fmt.Errorf("%w, or can't tell: the controller does not answer", topics.ErrNotLeader)

// doubtRefusals has producers try again whose batches do not follow the log, if the broker may have been replaced as leader.
// Its successor may have the batches and markers in between. Clients take the usual answers for a loss of records.
func (h *produceAPI) doubtRefusals(work []appending) {
	for i := range work {
		w := &work[i]
		if (errors.Is(w.err, seglog.ErrOutOfOrderSequence) || errors.Is(w.err, seglog.ErrTransactionState)) && h.cluster.Unconfirmed() {
			w.err = errMayNotLead
		}
	}
}

// flushAll has the flush policy acknowledge what was appended, of all
// partitions at once: their fsyncs share the disk's.
func flushAll(ctx context.Context, work []appending) {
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

// awaitAll waits for the high watermark of all partitions.
func awaitAll(ctx context.Context, work []appending, timeout time.Duration) {
	if !slices.ContainsFunc(work, func(w appending) bool { return w.err == nil && w.part.HighWatermark() < w.end }) {
		return // as always without followers; a timer would be a thirtieth of a short request's cost
	}
	ctx, cancel := context.WithTimeout(ctx, max(timeout, 0))
	defer cancel()
	for i := range work {
		if w := &work[i]; w.err == nil {
			w.err = w.part.AwaitInSync(ctx, w.end)
		}
	}
}

// report writes the outcome into the answer, and the broker's own trouble into
// the log.
func (h *produceAPI) report(w *appending, r *request) {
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
	} else if w.check != nil && len(w.resp.ErrorRecords) > 0 || errors.Is(w.err, topics.ErrMirror) { // many clients hide the reason
		level = h.log.Warn
	}
	level("produce", "topic", w.part.Topic.Name, "partition", w.part.Index,
		"client_id", strings.ToValidUTF8(r.clientID, "?"), "err", w.err)
}

// hintLeader tells a producer that has come to the wrong broker which one leads (KIP-951).
func (h *produceAPI) hintLeader(w *appending, r *request, resp *kmsg.ProduceResponse) {
	if resp.Version < 10 || w.resp.ErrorCode != kerr.NotLeaderForPartition.Code || errors.Is(w.err, errMayNotLead) {
		return
	}
	p := w.part.Current()
	n, ok := h.liveNodes(r.conn.Listener).find(p.Leader)
	if !ok || p.Gone() != nil {
		return
	}
	w.resp.CurrentLeader.LeaderID, w.resp.CurrentLeader.LeaderEpoch = p.Leader, p.Epoch
	if !slices.ContainsFunc(resp.Brokers, func(told kmsg.ProduceResponseBroker) bool { return told.NodeID == n.id }) {
		resp.Brokers = append(resp.Brokers, kmsg.ProduceResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
}

// needsLogStart reports whether the response has the log start offset besides the error. As in Kafka it does
// if the batch was refused for its contents, after the partition was found.
func needsLogStart(err error) bool {
	if errors.Is(err, errNoBatch) {
		return false
	}
	for _, refused := range []error{
		seglog.ErrInvalidRecord, errInvalidTimestamp, seglog.ErrOutOfOrderSequence,
		seglog.ErrInvalidProducerEpoch, seglog.ErrUnknownProducer, seglog.ErrTransactionState,
	} {
		if errors.Is(err, refused) {
			return true
		}
	}
	return false
}

// answerBeforeAppend is the mistake mutant.AckBeforeAppend.
func (h *produceAPI) answerBeforeAppend(work []appending, resp *kmsg.ProduceResponse) kmsg.Response {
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

// beginTransactions appends the batches that begin a transaction in their partition: the coordinator is told of them, or,
// for older clients, which tell it themselves, asked. It reports whether there were any: some may have to ask again.
func (h *produceAPI) beginTransactions(ctx context.Context, req *kmsg.ProduceRequest, work []appending) bool {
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
	head := first[0].first.Header // all batches of a request are of one producer
	codes := h.txns.AddAtCoordinator(ctx, statelog.Addition{
		ID: []byte(*req.TransactionID), ProducerID: head.ProducerID, Epoch: head.ProducerEpoch, Partitions: partitions, Version: 2, Verify: req.Version < 12,
	})
	for i, w := range first {
		err := verified(req.Version, codes[i])
		if b := w.first; b.ProducerID != head.ProducerID || b.ProducerEpoch != head.ProducerEpoch {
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

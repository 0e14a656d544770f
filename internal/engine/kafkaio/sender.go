// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/engine/kafkaio/fetchstate"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
)

// initProducerID requests a producer id. It waits until a broker is reachable.
func (k *Kafka) initProducerID(ctx context.Context) (batch.Producer, error) {
	for try := 1; ; try++ {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.ProducerID, req.ProducerEpoch = -1, -1
		resp, err := req.RequestWith(ctx, requestor{k.main})
		if err == nil {
			if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
				return batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}, nil
			}
		}
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			err = fmt.Errorf("the user may not WRITE any topic: %w", err)
		}
		if !kerr.IsRetriable(err) || wait(ctx, try) != nil {
			return batch.Producer{}, fmt.Errorf("ask for a producer id: %w", err)
		}
	}
}

// awaitProducerID waits until the producer has an id.
func (l *batchProducer) awaitProducerID() error {
	if l.txn != nil {
		select {
		case <-l.txn.begun:
			return nil
		case <-l.ctx.Done():
			return ErrClosed
		}
	}
	select {
	case <-l.wake: // wait for the first record: a producer that sends nothing needs no id
	case <-l.ctx.Done():
	}
	var err error
	l.identity, err = l.k.initProducerID(l.ctx)
	return err
}

// run is the sender goroutine. It obtains a producer id and a client, and then sends batches.
func (l *batchProducer) run() {
	err := l.awaitProducerID()
	if err == nil {
		l.client, err = l.pool().borrow(l.ctx, l.k)
	}
	if err != nil {
		_ = l.fail(l.cause(err))
		return
	}
	defer l.pool().giveBack(l.client)
	l.sendAll()
}

// pool returns the pool from which this producer borrows its client. Transactional producers have their own pool, whose
// clients use other request versions.
func (l *batchProducer) pool() *pool {
	if l.txn != nil {
		return &l.txn.client.pool
	}
	return &l.k.pool
}

// sendAll sends the accumulator's requests until the producer has failed or is closed.
func (l *batchProducer) sendAll() {
	var requests sync.WaitGroup
	defer requests.Wait()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for !l.failed.Load() {
		if held := l.k.session().hold(); held != nil {
			select {
			case <-held:
			case <-l.ctx.Done():
				_ = l.fail(ErrClosed)
			}
			continue
		}
		l.mu.Lock()
		now := time.Now()
		out, next := l.acc.Take(now, l.k.node)
		l.asleep = next
		producer := l.identity
		if l.txn != nil && len(out) > 0 {
			l.txn.wrote = true
		}
		l.mu.Unlock()
		for _, r := range out {
			requests.Go(func() { l.handle(r, producer) })
		}
		var due <-chan time.Time
		if !next.IsZero() {
			timer.Reset(next.Sub(now))
			due = timer.C
		}
		select {
		case <-l.wake:
		case <-due:
		case <-l.ctx.Done():
			_ = l.fail(ErrClosed)
		}
	}
}

// errOutcomeUnknown marks UNKNOWN_SERVER_ERROR in a transaction, which some brokers return during a leader change. The
// transaction may or may not be committed. The next producer ends it, and the group's offsets then show the outcome.
var errOutcomeUnknown = errors.New("the outcome of the transaction is unknown")

// cause translates an error for the producer's caller. It returns ErrClosed if closing the producer caused err, and
// adds errOutcomeUnknown if err leaves the outcome of a transaction unknown.
func (l *batchProducer) cause(err error) error {
	if l.ctx.Err() != nil || errors.Is(err, kgo.ErrClientClosed) {
		return ErrClosed
	}
	if l.txn != nil && errors.Is(err, kerr.UnknownServerError) {
		return fmt.Errorf("%w: %w", errOutcomeUnknown, err)
	}
	return err
}

// node returns the broker that leads a partition, or -1 if it is unknown.
func (k *Kafka) node(p Partition) int32 { return k.lead.of(p.Topic).Of(p.Num).Node }

// handle sends a request, or looks up the leaders if they are unknown, and reports the outcomes to the accumulator.
func (l *batchProducer) handle(r *accumulator.Request, producer batch.Producer) {
	var outcomes []outcome // by batch
	if r.Node < 0 {
		outcomes = l.lookUpLeaders(r)
	} else {
		outcomes = l.send(r, producer)
	}
	now := time.Now()
	var gone []*accumulator.Batch
	var failure error
	l.mu.Lock()
	for i, b := range r.Batches {
		switch f := outcomes[i]; {
		case f.kind == acked:
			l.acc.Remove(b)
			gone = append(gone, b)
		case f.kind == rejected && l.err == nil:
			l.acc.Replace(b, f.left)
			gone = append(gone, b)
		case f.kind == unsent && l.err == nil:
		case f.kind == retryLater && l.err == nil:
			l.acc.Retry(b, now.Add(f.backoff(b.Tries+1)))
		default:
			if f.err != nil && failure == nil {
				failure = fmt.Errorf("produce to %s: %w", b.Partition(), clientconfig.Needs("WRITE", f.err))
			}
			l.acc.Remove(b)
			gone = append(gone, b)
		}
	}
	l.acc.Returned(r)
	l.mu.Unlock()
	if failure != nil {
		_ = l.fail(l.cause(failure))
	}
	l.release(gone)
	l.wakeSender()
}

// An outcome is the result of trying to send a batch.
type outcome struct {
	kind outcomeKind
	err  error                  // for retryLater and failed
	left [][]accumulator.Record // for rejected: the records to send again, grouped into new batches
}

// backoff returns the wait before retry n.
func (f *outcome) backoff(n int) time.Duration {
	if errors.Is(f.err, kerr.ConcurrentTransactions) { // the previous transaction is still ending
		return txnBackoff.Delay(n)
	}
	return retryBackoff.Delay(n)
}

type outcomeKind int

const (
	retryLater outcomeKind = iota // send it again after a backoff
	unsent                        // not sent, but its leader is known now
	acked                         // acknowledged by the broker
	rejected                      // rejected because of some of its records; outcome.left is sent instead
	failed                        // failed permanently, which fails the producer
)

// lookUpLeaders looks up the leaders of the partitions of a request.
func (l *batchProducer) lookUpLeaders(r *accumulator.Request) []outcome {
	outcomes := make([]outcome, len(r.Batches))
	for i, b := range r.Batches {
		at := b.Partition()
		d := l.k.lead.of(at.Topic)
		if d.Of(at.Num).Node < 0 {
			var err error
			if d, err = l.k.lead.ask(l.ctx, at.Topic, d, !l.k.cfg.NoAutoCreate); err != nil {
				outcomes[i] = l.outcomeOf(b, err)
				continue
			}
		}
		if outcomes[i].kind = unsent; d.Of(at.Num).Node < 0 {
			outcomes[i] = outcome{kind: retryLater, err: errNoLeader}
		}
	}
	return outcomes
}

// corruptTries is how often a batch that arrives corrupt is sent again.
const corruptTries = 3

// Renewable reports whether a producer failed because of its id, epoch or transaction rather than its records. A new
// producer can then send the same records.
func Renewable(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidProducerEpoch,
		kerr.InvalidProducerIDMapping, kerr.CorruptMessage,
		kerr.ProducerFenced, kerr.InvalidTxnState, kerr.TransactionAbortable, ErrGivenAway, errOutcomeUnknown,
	}, func(e error) bool { return errors.Is(err, e) })
}

// outcomeOf returns the outcome of a batch after an error. An error that did not come from a broker, such as a lost or
// failed connection, is retried.
func (l *batchProducer) outcomeOf(b *accumulator.Batch, err error) outcome {
	retry := !errors.Is(err, kgo.ErrClientClosed)
	if _, ok := errors.AsType[*kerr.Error](err); ok {
		retry = kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions)
	}
	if errors.Is(err, kerr.CorruptMessage) { // corrupted by the network, or by this machine
		retry = b.Tries < corruptTries
	}
	if UnknownTopic(err) {
		b.Unknown++
		retry = retry && b.Unknown <= l.k.send.unknown
	}
	if !retry || l.ctx.Err() != nil {
		return outcome{kind: failed, err: err}
	}
	l.k.cfg.Log.Debug("a batch is sent again", "partition", b.Partition(), "tries", b.Tries+1, "err", err)
	return outcome{kind: retryLater, err: err}
}

// send sends a request and returns the outcome of each batch.
func (l *batchProducer) send(r *accumulator.Request, producer batch.Producer) []outcome {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, l.k.send.timeoutMs
	outcomes := make([]outcome, len(r.Batches))
	if l.txn != nil {
		req.TransactionID = &l.txn.id
		if err := l.announce(r, producer); err != nil {
			for i, b := range r.Batches {
				outcomes[i] = l.outcomeOf(b, err)
			}
			return outcomes
		}
	}
	leaders := map[string]*fetchstate.TopicLeaders{}
	topics := map[string]int{} // index in req.Topics
	for i, b := range r.Batches {
		at := b.Partition()
		j, ok := topics[at.Topic]
		if !ok {
			j = len(req.Topics)
			topics[at.Topic] = j
			leaders[at.Topic] = l.k.lead.of(at.Topic)
			t := kmsg.NewProduceRequestTopic()
			t.Topic = at.Topic // the client sends the name or the id, depending on the broker's version
			if d := leaders[at.Topic]; d != nil {
				t.TopicID = d.ID
			}
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewProduceRequestTopicPartition()
		rp.Partition, rp.Records = at.Num, b.Encode(producer, l.compressor)
		req.Topics[j].Partitions = append(req.Topics[j].Partitions, rp)
		outcomes[i] = outcome{kind: retryLater, err: errMissingPartition}
	}
	resp, err := l.produce(l.client.Broker(int(r.Node)), req)
	if err != nil {
		for i, b := range r.Batches {
			outcomes[i] = l.outcomeOf(b, err)
		}
	} else {
		l.readResponse(r, outcomes, leaders, resp)
	}
	stale := slices.ContainsFunc(outcomes, func(f outcome) bool { return f.kind != acked })
	l.refresh(leaders, stale)
	return outcomes
}

// produce sends a request without copying its batches, unless a user's hook counts the client's bytes.
func (l *batchProducer) produce(to *kgo.Broker, req *kmsg.ProduceRequest) (*kmsg.ProduceResponse, error) {
	if l.k.send.counted {
		return zerocopy.ProduceBy(l.ctx, to.Request, req)
	}
	return l.k.guard.transport.Produce(l.ctx, to, req)
}

var errMissingPartition = errors.New("the broker's response omits the partition")

// readResponse sets the outcomes of a request's batches from the broker's response.
func (l *batchProducer) readResponse(r *accumulator.Request, outcomes []outcome, leaders map[string]*fetchstate.TopicLeaders, resp *kmsg.ProduceResponse) {
	if resp.ThrottleMillis > 0 {
		l.mu.Lock()
		l.window.Throttled(time.Now(), time.Duration(resp.ThrottleMillis)*time.Millisecond)
		l.mu.Unlock()
	}
	names := map[[16]byte]string{}
	for name, d := range leaders {
		if d != nil {
			names[d.ID] = name
		}
	}
	by := make(map[Partition]int, len(r.Batches))
	for i, b := range r.Batches {
		by[b.Partition()] = i
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		name := t.Topic
		if name == "" {
			name = names[t.TopicID]
		}
		for j := range t.Partitions {
			if n, ok := by[Partition{Topic: name, Num: t.Partitions[j].Partition}]; ok {
				outcomes[n] = l.acknowledged(r.Batches[n], &t.Partitions[j])
			}
		}
	}
}

// acknowledged returns the outcome of one batch from the broker's response, and notifies the batch's destinations.
func (l *batchProducer) acknowledged(b *accumulator.Batch, rp *kmsg.ProduceResponseTopicPartition) outcome {
	err := kerr.ErrorForCode(rp.ErrorCode)
	switch {
	case isRejection(err):
		return l.isolateRejected(b, err, rp)
	case errors.Is(err, kerr.DuplicateSequenceNumber): // the response to an earlier try was lost, so the offset is unknown
		return outcome{kind: acked}
	case err != nil && rp.ErrorMessage != nil:
		err = fmt.Errorf("%w (%s)", err, *rp.ErrorMessage)
	}
	if err != nil {
		return l.outcomeOf(b, err)
	}
	if rp.BaseOffset >= 0 {
		b.Acked(rp.BaseOffset)
	}
	return outcome{kind: acked}
}

// refresh looks up the leaders again if they are old, or if stale is set because a batch has failed.
func (l *batchProducer) refresh(leaders map[string]*fetchstate.TopicLeaders, stale bool) {
	if stale {
		l.client.ForceMetadataRefresh() // the client caches broker addresses itself
	}
	now := time.Now()
	for topic, d := range leaders {
		if stale || outdated(d, now) {
			_, _ = l.k.lead.ask(l.ctx, topic, d, false) // on failure, the next request looks them up again
		}
	}
}

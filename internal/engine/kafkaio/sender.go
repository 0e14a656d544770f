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

// identify asks for a producer id. It waits until a broker can be reached.
func (k *Kafka) identify(ctx context.Context) (batch.Producer, error) {
	for try := 1; ; try++ {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.ProducerID, req.ProducerEpoch = -1, -1
		resp, err := req.RequestWith(ctx, asker{k.main})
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

// identify waits until the lane has a producer id.
func (l *batchLane) identify() error {
	if l.txn != nil {
		select {
		case <-l.txn.begun:
			return nil
		case <-l.ctx.Done():
			return ErrClosed
		}
	}
	select {
	case <-l.wake: // a lane that sends nothing needs no producer id
	case <-l.ctx.Done():
	}
	var err error
	l.producer, err = l.k.identify(l.ctx)
	return err
}

// run gets the lane a producer id and a client, and sends with them.
func (l *batchLane) run() {
	err := l.identify()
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

// pool returns the clients that speak the lane's versions of requests.
func (l *batchLane) pool() *pool {
	if l.txn != nil {
		return &l.txn.client.pool
	}
	return &l.k.pool
}

// sendAll sends what the outbox says until the lane has failed or is closed.
func (l *batchLane) sendAll() {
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
		out, next := l.box.Take(now, l.k.node)
		l.asleep = next
		producer := l.producer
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

// errOutcomeUnknown marks UNKNOWN_SERVER_ERROR in a transaction, which some brokers return while a leader changes. The
// transaction may be committed or not: the next lane ends it, and the group's offsets then tell.
var errOutcomeUnknown = errors.New("the outcome of the transaction is unknown")

// cause returns ErrClosed for an error that comes of closing the lane, and marks one that leaves a transaction in doubt.
func (l *batchLane) cause(err error) error {
	if l.ctx.Err() != nil || errors.Is(err, kgo.ErrClientClosed) {
		return ErrClosed
	}
	if l.txn != nil && errors.Is(err, kerr.UnknownServerError) {
		return fmt.Errorf("%w: %w", errOutcomeUnknown, err)
	}
	return err
}

// node returns the broker that leads a partition, -1 if it is not known.
func (k *Kafka) node(p Partition) int32 { return k.lead.of(p.Topic).Of(p.Num).Node }

// handle sends a request, or looks up the leaders if they are not known, and tells the outbox the outcome.
func (l *batchLane) handle(r *accumulator.Request, producer batch.Producer) {
	var fates []fate // by batch
	if r.Node < 0 {
		fates = l.look(r)
	} else {
		fates = l.send(r, producer)
	}
	now := time.Now()
	var gone []*accumulator.Batch
	var failure error
	l.mu.Lock()
	for i, b := range r.Batches {
		switch f := fates[i]; {
		case f.end == acked:
			l.box.Remove(b)
			gone = append(gone, b)
		case f.end == refused && l.err == nil:
			l.box.Replace(b, f.left)
			gone = append(gone, b)
		case f.end == unsent && l.err == nil:
		case f.end == again && l.err == nil:
			l.box.Retry(b, now.Add(f.backoff(b.Tries+1)))
		default:
			if f.err != nil && failure == nil {
				failure = fmt.Errorf("produce to %s: %w", b.Partition(), clientconfig.Needs("WRITE", f.err))
			}
			l.box.Remove(b)
			gone = append(gone, b)
		}
	}
	l.box.Returned(r)
	l.mu.Unlock()
	if failure != nil {
		_ = l.fail(l.cause(failure))
	}
	l.release(gone)
	l.poke()
}

// fate is what became of a batch.
type fate struct {
	end  end
	err  error                  // of again and failed
	left [][]accumulator.Record // of refused, by new batch
}

// backoff is the wait before retry n.
func (f *fate) backoff(n int) time.Duration {
	if errors.Is(f.err, kerr.ConcurrentTransactions) { // the one before is ending
		return txnBackoff.Delay(n)
	}
	return retryBackoff.Delay(n)
}

type end int

const (
	again   end = iota // it is sent again, later
	unsent             // it was not sent; its leader is known now
	acked              // the broker has acknowledged it
	refused            // for some of its records; left is sent in its place
	failed             // and the lane with it
)

// look looks up the leaders of the partitions of a request.
func (l *batchLane) look(r *accumulator.Request) []fate {
	fates := make([]fate, len(r.Batches))
	for i, b := range r.Batches {
		at := b.Partition()
		d := l.k.lead.of(at.Topic)
		if d.Of(at.Num).Node < 0 {
			var err error
			if d, err = l.k.lead.ask(l.ctx, at.Topic, d, !l.k.cfg.NoAutoCreate); err != nil {
				fates[i] = l.judge(b, err)
				continue
			}
		}
		if fates[i].end = unsent; d.Of(at.Num).Node < 0 {
			fates[i] = fate{end: again, err: errNoLeader}
		}
	}
	return fates
}

// corruptTries is how often a batch is sent again that arrives damaged.
const corruptTries = 3

// Renewable reports whether a lane failed by an error that has to do with its producer, not with
// its records: those can be sent by another lane.
func Renewable(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidProducerEpoch,
		kerr.InvalidProducerIDMapping, kerr.CorruptMessage,
		kerr.ProducerFenced, kerr.InvalidTxnState, kerr.TransactionAbortable, ErrGivenAway, errOutcomeUnknown,
	}, func(e error) bool { return errors.Is(err, e) })
}

// judge returns the fate of a batch after an error. One that is not a broker's answer is retried: a connection that
// was lost, or could not be made.
func (l *batchLane) judge(b *accumulator.Batch, err error) fate {
	retry := !errors.Is(err, kgo.ErrClientClosed)
	if _, ok := errors.AsType[*kerr.Error](err); ok {
		retry = kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions)
	}
	if errors.Is(err, kerr.CorruptMessage) { // damaged by the network, or by this machine
		retry = b.Tries < corruptTries
	}
	if UnknownTopic(err) {
		b.Unknown++
		retry = retry && b.Unknown <= l.k.wire.unknown
	}
	if !retry || l.ctx.Err() != nil {
		return fate{end: failed, err: err}
	}
	l.k.cfg.Log.Debug("a batch is sent again", "partition", b.Partition(), "tries", b.Tries+1, "err", err)
	return fate{end: again, err: err}
}

// send sends a request and returns the fate of each batch.
func (l *batchLane) send(r *accumulator.Request, producer batch.Producer) []fate {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, l.k.wire.timeoutMs
	fates := make([]fate, len(r.Batches))
	if l.txn != nil {
		req.TransactionID = &l.txn.id
		if err := l.announce(r, producer); err != nil {
			for i, b := range r.Batches {
				fates[i] = l.judge(b, err)
			}
			return fates
		}
	}
	leaders := map[string]*fetchstate.TopicLeaders{}
	topics := map[string]int{} // in the request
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
		fates[i] = fate{end: again, err: errLacking}
	}
	resp, err := l.produce(l.client.Broker(int(r.Node)), req)
	if err != nil {
		for i, b := range r.Batches {
			fates[i] = l.judge(b, err)
		}
	} else {
		l.answered(r, fates, leaders, resp)
	}
	stale := slices.ContainsFunc(fates, func(f fate) bool { return f.end != acked })
	l.refresh(leaders, stale)
	return fates
}

// produce writes the batches from where they lie, unless a hook of the user's counts the client's bytes.
func (l *batchLane) produce(to *kgo.Broker, req *kmsg.ProduceRequest) (*kmsg.ProduceResponse, error) {
	if l.k.wire.counted {
		return zerocopy.ProduceBy(l.ctx, to.Request, req)
	}
	return l.k.guard.way.Produce(l.ctx, to, req)
}

var errLacking = errors.New("the broker's answer lacks it")

// answered reads the broker's answer to a request.
func (l *batchLane) answered(r *accumulator.Request, fates []fate, leaders map[string]*fetchstate.TopicLeaders, resp *kmsg.ProduceResponse) {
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
				fates[n] = l.acknowledged(r.Batches[n], &t.Partitions[j])
			}
		}
	}
}

// acknowledged reads the broker's answer about a batch, and tells its destinations.
func (l *batchLane) acknowledged(b *accumulator.Batch, rp *kmsg.ProduceResponseTopicPartition) fate {
	err := kerr.ErrorForCode(rp.ErrorCode)
	switch {
	case isRefusal(err):
		return l.sift(b, err, rp)
	case errors.Is(err, kerr.DuplicateSequenceNumber): // the answer to an earlier try was lost, and its offset with it
		return fate{end: acked}
	case err != nil && rp.ErrorMessage != nil:
		err = fmt.Errorf("%w (%s)", err, *rp.ErrorMessage)
	}
	if err != nil {
		return l.judge(b, err)
	}
	if rp.BaseOffset >= 0 {
		b.Acked(rp.BaseOffset)
	}
	return fate{end: acked}
}

// refresh looks leaders up again if a batch has failed, or if the cached answers are old.
func (l *batchLane) refresh(leaders map[string]*fetchstate.TopicLeaders, stale bool) {
	if stale {
		l.client.ForceMetadataRefresh() // it keeps the addresses of brokers itself
	}
	now := time.Now()
	for topic, d := range leaders {
		if stale || outdated(d, now) {
			_, _ = l.k.lead.ask(l.ctx, topic, d, false) // if it fails, the next request does
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The clients that are groups too.
const (
	copier = "copier"
	reader = "reader"
)

func (w *worker) writing() bool { return !w.draining.Load() && w.ctx.Err() == nil }

func (w *worker) begin() *write {
	wr := new(write)
	w.update(func() { w.writes = append(w.writes, wr) })
	return wr
}

// send adds a record to a write: one in three to the compacted topic, the others to topic.
func (w *worker) send(cl *kgo.Client, wr *write, topic string, answered func(error)) {
	if w.rng.IntN(3) == 0 {
		topic = latest
	}
	w.sequence++
	s := &sent{partition: partition{topic, w.rng.Int32N(partitions)}, writer: w.name, sequence: w.sequence}
	s.offset, s.key = -1, fmt.Sprint("key", w.rng.IntN(1+w.rng.IntN(200))) // some keys are rare
	s.value = fmt.Sprint(w.name, "#", w.sequence, strings.Repeat(padding, w.rng.IntN(200)))
	w.update(func() { wr.records = append(wr.records, s) })
	r := &kgo.Record{Topic: topic, Partition: s.index, Key: []byte(s.key), Value: []byte(s.value)}
	cl.Produce(w.ctx, r, func(r *kgo.Record, err error) {
		if err == nil {
			w.update(func() { s.offset = r.Offset })
		}
		answered(err)
	})
}

// produce writes with idempotence and acks=all, and does not wait for answers. A step is an acknowledgement from each
// partition.
func (w *worker) produce() error {
	cl, err := kgo.NewClient(w.optionsWith(kgo.MaxBufferedRecords(2000), kgo.ProducerOnDataLossDetected(func(topic string, index int32) {
		w.wrong("%v has lost the producer's sequence", partition{topic, index})
	}))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	answered := make(map[partition]bool)
	for ; w.writing(); w.pace(40 * time.Millisecond) {
		for range 1 + w.rng.IntN(6) {
			wr := w.begin()
			w.send(cl, wr, plain, func(err error) {
				if err != nil {
					w.failed(fmt.Errorf("produce: %w", err))
					return
				}
				w.update(func() {
					wr.outcome, answered[wr.records[0].partition] = done, true
					if len(answered) == 2*partitions { // of plain and latest
						clear(answered)
						w.steps.Add(1)
					}
				})
			})
		}
	}
	return cl.Flush(w.ctx)
}

// transact writes transactions over several partitions, and aborts one in four.
func (w *worker) transact() error {
	cl, err := kgo.NewClient(w.optionsWith(kgo.TransactionalID(w.name))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	for ; w.writing(); w.pace(80 * time.Millisecond) {
		if err := w.outsideOutage(func() error { return w.transactOnce(cl) }); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) transactOnce(cl *kgo.Client) error {
	if err := cl.BeginTransaction(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	wr := w.begin()
	w.update(func() { wr.outcome = aborted }) // as long as no commit is asked for
	var first kgo.FirstErrPromise
	for range 2 + w.rng.IntN(5) {
		promise := first.Promise()
		w.send(cl, wr, ledger, func(err error) { promise(nil, err) })
	}
	if err := errors.Join(cl.Flush(w.ctx), first.Err()); err != nil {
		return fmt.Errorf("produce in a transaction: %w", err)
	}
	w.pace(time.Duration(w.rng.IntN(40)) * time.Millisecond) // so that faults meet open transactions
	commit := w.rng.IntN(4) > 0
	if commit {
		w.update(func() { wr.outcome = unknown })
	}
	if err := cl.EndTransaction(w.ctx, kgo.TransactionEndTry(commit)); err != nil {
		return fmt.Errorf("end a transaction (commit: %t): %w", commit, err)
	}
	if commit {
		w.update(func() { wr.outcome = done })
		w.steps.Add(1)
	}
	return nil
}

// copyPlain copies each record of plain to the same partition of copies, exactly once. It aborts one transaction in
// eight, and then reads again from the offsets of its group.
func (w *worker) copyPlain() error {
	s, err := kgo.NewGroupTransactSession(w.optionsWith(
		kgo.TransactionalID(w.name), kgo.ConsumerGroup(w.name), kgo.ConsumeTopics(plain), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer s.Close()
	for ; w.ctx.Err() == nil; w.pace(100 * time.Millisecond) {
		records := w.poll(s.PollFetches)
		if len(records) == 0 {
			continue
		}
		if err := w.outsideOutage(func() error { return w.copyOnce(s, records) }); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) copyOnce(s *kgo.GroupTransactSession, records []*kgo.Record) error {
	if err := s.Begin(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	var out []*kgo.Record
	for _, r := range records {
		out = append(out, &kgo.Record{Topic: copies, Partition: r.Partition, Key: r.Key, Value: r.Value})
	}
	if err := s.ProduceSync(w.ctx, out...).FirstErr(); err != nil {
		return fmt.Errorf("produce in a transaction: %w", err)
	}
	commit := w.rng.IntN(8) > 0
	committed, err := s.End(w.ctx, kgo.TransactionEndTry(commit))
	if err != nil {
		return fmt.Errorf("end a transaction (commit: %t): %w", commit, err)
	}
	if committed {
		w.steps.Add(1)
	}
	return nil
}

// readInGroup reads plain and commits after each poll. It must never get a record below an acknowledged commit.
func (w *worker) readInGroup() error {
	cl, err := kgo.NewClient(w.optionsWith(kgo.ConsumerGroup(w.name), kgo.ConsumeTopics(plain), kgo.DisableAutoCommit())...)
	if err != nil {
		return err
	}
	defer cl.Close()
	for ; w.ctx.Err() == nil; w.pace(100 * time.Millisecond) {
		records := w.poll(cl.PollFetches)
		if len(records) == 0 {
			continue
		}
		for _, r := range records {
			if p := partitionOf(r); r.Offset < w.committed[p] {
				w.wrong("reads %v from %d, and a commit of %d was acknowledged", p, r.Offset, w.committed[p])
				break
			}
		}
		if err := w.outsideOutage(func() error { return cl.CommitRecords(w.ctx, records...) }); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
		w.update(func() {
			for _, r := range records {
				w.committed[partitionOf(r)] = r.Offset + 1
			}
		})
		w.steps.Add(1)
	}
	return nil
}

// watch reads the committed records of all topics as they come.
func (w *worker) watch() error {
	cl, err := kgo.NewClient(w.optionsWith(kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	for ; w.ctx.Err() == nil; w.pace(20 * time.Millisecond) {
		records := w.poll(cl.PollFetches)
		w.update(func() {
			for _, r := range records {
				w.seen[partitionOf(r)] = append(w.seen[partitionOf(r)], entryOf(r))
			}
		})
		if len(records) > 0 {
			w.steps.Add(1)
		}
	}
	return nil
}

func (w *worker) poll(poll func(context.Context) kgo.Fetches) []*kgo.Record {
	fetches := poll(w.ctx)
	fetches.EachError(func(topic string, index int32, err error) {
		_, rejoins := errors.AsType[*kgo.ErrGroupSession](err)
		switch _, lost := errors.AsType[*kgo.ErrDataLoss](err); {
		case rejoins && errors.Is(err, syscall.ECONNREFUSED) && !w.rough:
			// A heartbeat has come after its coordinator has stopped. The member joins again by itself.
			w.c.note("%s: %v", w.name, err)
		case !lost:
			w.failed(fmt.Errorf("poll %v: %w", partition{topic, index}, err))
		case topic == plain:
			w.wrong("%v", err)
		default:
			// franz-go keeps the leader epoch of the last record that it has returned. If only markers and aborted
			// records follow in the next epoch, it takes them for lost. checkSeen finds a real loss.
		}
	})
	return fetches.Records()
}

// SPDX-License-Identifier: Apache-2.0

package store

// Each change to the registry is one transaction, computed from the state at some offset of the topic. The writer
// produces the change's records, and then reads the topic up to them. It commits only if no other record has arrived
// since that offset. So the topic never holds two conflicting records, of which compaction might keep the wrong one.
//
// All registries of a topic share one transactional id. A registry that wants to write takes the id over, which aborts
// any open transaction of a killed or paused registry. A fenced registry waits for a random time, takes the id back,
// and evaluates its request again.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// ErrTooLarge means that a record exceeds the topic's size limit.
var ErrTooLarge = errors.New("the record is longer than the topic's max.message.bytes")

var errOvertaken = errors.New("another registry wrote first")

// A decision is a pending change: the function that computes it, and that function's latest result.
type decision struct {
	decide    func(*subjects.Change) error
	records   []subjects.Record
	rejection error // the error that decide returned
	after     int64 // the offset of the last record that had been applied when decide was called
	offset    int64 // the offset of the change's first record; none until its commit is requested
}

func (s *Store) decide(d *decision) error {
	s.mu.RLock()
	state, last := s.state, s.last.Load()
	state.readers.Add(1)
	s.mu.RUnlock()
	defer state.readers.Add(-1)
	c := subjects.Change{State: state.State}
	d.rejection = d.decide(&c)
	d.records, d.after, d.offset = c.Records, last, none
	return d.rejection
}

func (s *Store) write(ctx context.Context, d *decision) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()
	select {
	case s.writeLock <- struct{}{}:
		defer func() { <-s.writeLock }()
	case <-ctx.Done():
		return fmt.Errorf("wait for earlier changes: %w", ctx.Err())
	}
	var cause error
	delays := backoff.Exponential{First: 40 * time.Millisecond, Max: time.Second}
	for wait := delays.First; ; wait = delays.After(wait) {
		began := time.Now()
		err := s.attempt(ctx, d)
		if err == nil {
			return d.rejection
		}
		s.dropProducer()
		if errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) {
			return ErrTooLarge
		}
		if isPermanent(err) {
			return err
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		// Wait at least as long as this attempt took, so that a competing registry can finish its write on a slow
		// cluster.
		wait = min(max(wait, time.Since(began)), delays.Max)
		if err := backoff.Sleep(ctx, wait+rand.N(2*wait)); err != nil {
			return fmt.Errorf("%w after %v: %w", err, s.cfg.Timeout, cause)
		}
		s.Retried.Add(1)
		s.cfg.Logger.Debug("retrying a write to the registry", "err", err)
	}
}

// isPermanent reports whether another attempt would fail in the same way.
func isPermanent(err error) bool {
	return slices.ContainsFunc([]error{
		topicreader.ErrLost, kerr.TopicAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.ClusterAuthorizationFailed,
		kerr.SaslAuthenticationFailed, kerr.InvalidTransactionTimeout, kerr.PolicyViolation,
	}, func(target error) bool { return errors.Is(err, target) })
}

// attempt tries to write d. It returns nil once d is applied, rejected, or no longer needed.
func (s *Store) attempt(ctx context.Context, d *decision) error {
	if s.producer == nil || s.Behind() != nil {
		if err := s.takeOver(ctx); err != nil {
			return err
		}
	}
	// An earlier attempt requested a commit and got an error. The commit may have succeeded anyway, so check first.
	if d.offset != none {
		if applied, err := s.outcome(ctx, d); applied || err != nil {
			return err
		}
	}
	if d.after != s.last.Load() && (s.decide(d) != nil || len(d.records) == 0) {
		return nil
	}
	if err := s.transact(ctx, d); err != nil {
		return fmt.Errorf("write to topic %s: %w", s.cfg.Topic, err)
	}
	if applied, err := s.outcome(ctx, d); applied || err != nil {
		return err
	}
	return errOvertaken
}

// takeOver makes this registry the owner of the transactional id, and reads the previous owner's last changes.
func (s *Store) takeOver(ctx context.Context) (err error) {
	s.dropProducer()
	id := "millrace-registry-" + s.cfg.Topic
	s.producer, err = s.newClient(
		kgo.TransactionalID(id), kgo.DefaultProduceTopic(s.cfg.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(maxMessageBytes))
	if err == nil {
		_, _, err = s.producer.ProducerID(ctx)
	}
	if err != nil {
		return fmt.Errorf("get the transactional id %s from the cluster's transaction coordinator: %w", id, err)
	}
	return s.catchUp(ctx)
}

func (s *Store) dropProducer() {
	if s.producer != nil {
		s.producer.Close()
		s.producer = nil
	}
}

func (s *Store) transact(ctx context.Context, d *decision) error {
	if err := s.producer.BeginTransaction(); err != nil {
		return err
	}
	first, err := s.produce(ctx, d.records)
	if err != nil {
		return err
	}
	if err := s.readUpTo(ctx, first); err != nil {
		return err
	}
	if s.last.Load() != d.after {
		return errors.Join(errOvertaken, s.producer.EndTransaction(ctx, kgo.TryAbort))
	}
	d.offset = first
	s.awaited.Store(first)
	return s.producer.EndTransaction(ctx, kgo.TryCommit)
}

// produce sends records and returns the offset of the first. Unlike ProduceSync, it gives up on records in flight when
// ctx ends.
func (s *Store) produce(ctx context.Context, records []subjects.Record) (int64, error) {
	// Deleting a large subject makes many tombstones. Send them in chunks, so that each batch fits Kafka's default size
	// limit.
	const atOnce = 256
	first := int64(none)
	results := make(chan kgo.ProduceResult, atOnce)
	for chunk := range slices.Chunk(records, atOnce) {
		for _, r := range chunk {
			s.producer.Produce(ctx, &kgo.Record{Key: r.Key, Value: r.Value}, func(r *kgo.Record, err error) { results <- kgo.ProduceResult{Record: r, Err: err} })
		}
		for range chunk {
			select {
			case result := <-results:
				if result.Err != nil {
					return none, result.Err
				}
				if first == none {
					first = result.Record.Offset
				}
			case <-ctx.Done():
				return none, ctx.Err()
			}
		}
	}
	return first, nil
}

// outcome waits until the end of d's transaction has been read from the topic, and reports whether the transaction was
// committed.
func (s *Store) outcome(ctx context.Context, d *decision) (applied bool, err error) {
	if err := s.readUpTo(ctx, d.offset+1); err != nil {
		return false, err
	}
	d.offset = none
	if applied = s.awaited.Load() == none; applied {
		s.Written.Add(1)
	}
	return applied, nil
}

// readUpTo waits until all offsets below end are read. It must poll, because a broker writes a transaction's marker
// only after acknowledging the commit.
func (s *Store) readUpTo(ctx context.Context, end int64) error {
	delays := backoff.Exponential{First: time.Millisecond, Max: 100 * time.Millisecond}
	for wait := time.Duration(0); s.end.Load() < end; wait = delays.After(wait) {
		if err := backoff.Sleep(ctx, wait); err != nil {
			return err
		}
		if err := s.catchUp(ctx); err != nil {
			return err
		}
	}
	return nil
}

// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
	"github.com/millrace/millrace/internal/plan"
)

// recordProducer is the [Producer] of the fallback path, in which franz-go builds and sends the batches. It has its own
// franz-go client, so closing it drops its unsent records without affecting other producers. It stores records in
// blocks of memory called slabs. A slab is reused once all its records are acknowledged, so Append rarely allocates.
type recordProducer struct {
	client *kgo.Client
	budget *budget
	cur    *slab                 // being filled; nil at the start and after a call of Barrier
	acks   *accumulator.AckGroup // counts the records since the last call of Barrier
	names  [16]string            // the most recent header names, by position

	closed chan struct{}
	once   sync.Once

	failed atomic.Bool
	mu     sync.Mutex
	err    error   // the first failure
	free   []*slab // slabs to reuse
}

// openRecordProducer creates and starts a producer.
func (k *Kafka) openRecordProducer() *recordProducer {
	l := &recordProducer{budget: k.budget, acks: accumulator.NewAckGroup(), closed: make(chan struct{})}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		l.Close()
		return l
	}
	var err error
	if l.client, err = k.client(k.ctx, k.produceOptions()...); err != nil {
		l.fail(err)
		return l
	}
	k.producers.Go(func() {
		select {
		case <-l.closed:
		case <-k.ctx.Done():
		}
		l.client.Close() // fails the remaining records
	})
	return l
}

// Append implements [Producer].
func (l *recordProducer) Append(d *Dest, key, value []byte, timestamp int64, headers []plan.Header) error {
	if l.failed.Load() {
		return l.failure()
	}
	size := len(key) + len(value)
	for _, h := range headers {
		size += len(h.Value)
	}
	if l.cur == nil || !l.cur.fits(size) {
		if err := l.nextSlab(size); err != nil {
			return err
		}
	}
	r := l.cur.add(key, value, headers)
	r.Topic, r.Partition = d.Topic, d.Num
	r.LeaderEpoch = int32(d.KeySuffix) // for the partitioner; franz-go overwrites the field later
	r.Timestamp = time.UnixMilli(timestamp)
	l.client.Produce(context.Background(), r, d.ack)
	return nil
}

// name returns a copy of the name of a record's i-th header. It reuses the previous record's copy if the names are
// equal, as they usually are.
func (l *recordProducer) name(i int, name string) string {
	last := &l.names[i%len(l.names)]
	if *last != name {
		*last = strings.Clone(name)
	}
	return *last
}

// nextSlab retires the current slab and takes another one with space for size bytes.
func (l *recordProducer) nextSlab(size int) error {
	l.retire()
	if err := l.budget.take(slabCost(size), l.closed); err != nil {
		return err
	}
	if l.failed.Load() { // failed while waiting
		l.budget.give(slabCost(size))
		return l.failure()
	}
	l.mu.Lock()
	var s *slab
	if n := len(l.free); n > 0 && size <= slabBytes {
		s, l.free = l.free[n-1], l.free[:n-1]
	}
	l.mu.Unlock()
	if s == nil {
		s = newSlab(l, size)
	}
	s.left.Store(slabOpen)
	s.acks = l.acks
	l.acks.Add()
	l.cur = s
	return nil
}

// retire closes the current slab to new records. The slab is freed once all its records are acknowledged.
func (l *recordProducer) retire() {
	if s := l.cur; s != nil {
		l.cur = nil
		s.release(slabOpen - int64(s.used))
	}
}

// Barrier implements [Producer].
func (l *recordProducer) Barrier(done func(error)) {
	l.retire()
	l.acks = l.acks.End(func() { done(l.failure()) })
}

// Close implements [Producer].
func (l *recordProducer) Close() {
	l.once.Do(func() {
		l.fail(ErrClosed)
		close(l.closed)
	})
}

func (l *recordProducer) fail(err error) {
	if errors.Is(err, kgo.ErrClientClosed) {
		err = ErrClosed
	}
	l.mu.Lock()
	if l.err == nil {
		l.err = err
	}
	l.mu.Unlock()
	l.failed.Store(true)
}

func (l *recordProducer) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

const (
	slabRecords = 256
	slabBytes   = 32 << 10
	slabRecord  = 176 // about the size of a kgo.Record
	slabOpen    = 1 << 32
)

// A slab holds unacknowledged records. It is also the Context of each record, so that the client's callback finds the
// slab and its producer without a closure per record.
type slab struct {
	context.Context
	producer *recordProducer
	acks     *accumulator.AckGroup
	cost     int64
	used     int
	left     atomic.Int64 // unacknowledged records, plus slabOpen while the slab is being filled
	recs     [slabRecords]kgo.Record
	bytes    []byte
	headers  []kgo.RecordHeader
}

func newSlab(l *recordProducer, size int) *slab {
	return &slab{
		Context: context.Background(), producer: l, cost: slabCost(size),
		bytes: make([]byte, 0, max(size, slabBytes)),
	}
}

func slabCost(size int) int64 { return slabRecords*slabRecord + int64(max(size, slabBytes)) }

func (s *slab) fits(size int) bool {
	return s.used < slabRecords && size <= cap(s.bytes)-len(s.bytes)
}

func (s *slab) add(key, value []byte, headers []plan.Header) *kgo.Record {
	r := &s.recs[s.used]
	s.used++
	*r = kgo.Record{Key: s.copy(key), Value: s.copy(value), Context: s}
	if len(headers) > 0 {
		from := len(s.headers)
		for i, h := range headers {
			s.headers = append(s.headers, kgo.RecordHeader{Key: s.producer.name(i, h.Key), Value: s.copy(h.Value)})
		}
		r.Headers = s.headers[from:len(s.headers):len(s.headers)]
	}
	return r
}

// copy copies b into the slab, preserving the difference between nil and empty.
func (s *slab) copy(b []byte) []byte {
	if b == nil {
		return nil
	}
	from := len(s.bytes)
	s.bytes = append(s.bytes, b...)
	return s.bytes[from:len(s.bytes):len(s.bytes)]
}

// release counts n records as acknowledged, and frees the slab if none is left.
func (s *slab) release(n int64) {
	if s.left.Add(-n) != 0 {
		return
	}
	f, l := s.acks, s.producer
	l.budget.give(s.cost)
	if cap(s.bytes) == slabBytes {
		s.used, s.bytes, s.acks = 0, s.bytes[:0], nil
		clear(s.headers)
		s.headers = s.headers[:0]
		l.mu.Lock()
		l.free = append(l.free, s)
		l.mu.Unlock()
	}
	f.Done()
}

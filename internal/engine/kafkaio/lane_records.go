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

// recordLane is a [Lane] over a client of its own: closing it drops what was not sent, and nothing of other lanes.
// Records and their bytes lie in slabs. A slab is used again once all its records are acknowledged, so that
// appending allocates nothing in the long run.
type recordLane struct {
	client *kgo.Client
	budget *budget
	cur    *slab               // being filled; nil at the start and after a barrier
	flight *accumulator.Flight // of what is appended now
	names  [16]string          // of the last headers, by their places

	closed chan struct{}
	once   sync.Once

	failed atomic.Bool
	mu     sync.Mutex
	err    error   // the first failure
	free   []*slab // to be used again
}

// recordLane opens a lane.
func (k *Kafka) recordLane() *recordLane {
	l := &recordLane{budget: k.budget, flight: accumulator.NewFlight(), closed: make(chan struct{})}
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
	k.lanes.Go(func() {
		select {
		case <-l.closed:
		case <-k.ctx.Done():
		}
		l.client.Close() // fails what is left
	})
	return l
}

// Append implements [Lane].
func (l *recordLane) Append(d *Dest, key, value []byte, timestamp int64, headers []plan.Header) error {
	if l.failed.Load() {
		return l.failure()
	}
	size := len(key) + len(value)
	for _, h := range headers {
		size += len(h.Value)
	}
	if l.cur == nil || !l.cur.fits(size) {
		if err := l.turn(size); err != nil {
			return err
		}
	}
	r := l.cur.add(key, value, headers)
	r.Topic, r.Partition = d.Topic, d.Num
	r.LeaderEpoch = int32(d.KeySuffix) // for the partitioner: the client sets it when the record is written
	r.Timestamp = time.UnixMilli(timestamp)
	l.client.Produce(context.Background(), r, d.ack)
	return nil
}

// name returns a copy of the name of a record's i-th header. Most records have the names of the one before.
func (l *recordLane) name(i int, name string) string {
	last := &l.names[i%len(l.names)]
	if *last != name {
		*last = strings.Clone(name)
	}
	return *last
}

// turn retires the current slab and takes another one, with room for size bytes.
func (l *recordLane) turn(size int) error {
	l.retire()
	if err := l.budget.take(slabCost(size), l.closed); err != nil {
		return err
	}
	if l.failed.Load() { // while waiting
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
	s.flight = l.flight
	l.flight.Add()
	l.cur = s
	return nil
}

// retire ends the current slab: its last acknowledgement frees it.
func (l *recordLane) retire() {
	if s := l.cur; s != nil {
		l.cur = nil
		s.release(slabOpen - int64(s.used))
	}
}

// Barrier implements [Lane].
func (l *recordLane) Barrier(done func(error)) {
	l.retire()
	l.flight = l.flight.End(func() { done(l.failure()) })
}

// Close implements [Lane].
func (l *recordLane) Close() {
	l.once.Do(func() {
		l.fail(ErrClosed)
		close(l.closed)
	})
}

func (l *recordLane) fail(err error) {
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

func (l *recordLane) failure() error {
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

// A slab holds records that are not acknowledged. It is the context of each of them, so that the client's
// callback finds the slab and its lane without a closure per record.
type slab struct {
	context.Context
	lane    *recordLane
	flight  *accumulator.Flight
	cost    int64
	used    int
	left    atomic.Int64 // records that are not acknowledged; slabOpen more while it is being filled
	recs    [slabRecords]kgo.Record
	bytes   []byte
	headers []kgo.RecordHeader
}

func newSlab(l *recordLane, size int) *slab {
	return &slab{
		Context: context.Background(), lane: l, cost: slabCost(size),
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
			s.headers = append(s.headers, kgo.RecordHeader{Key: s.lane.name(i, h.Key), Value: s.copy(h.Value)})
		}
		r.Headers = s.headers[from:len(s.headers):len(s.headers)]
	}
	return r
}

// copy copies b into the slab. Nil stays nil, and an empty slice stays one.
func (s *slab) copy(b []byte) []byte {
	if b == nil {
		return nil
	}
	from := len(s.bytes)
	s.bytes = append(s.bytes, b...)
	return s.bytes[from:len(s.bytes):len(s.bytes)]
}

// release counts n records as acknowledged. The last one frees the slab.
func (s *slab) release(n int64) {
	if s.left.Add(-n) != 0 {
		return
	}
	f, l := s.flight, s.lane
	l.budget.give(s.cost)
	if cap(s.bytes) == slabBytes {
		s.used, s.bytes, s.flight = 0, s.bytes[:0], nil
		clear(s.headers)
		s.headers = s.headers[:0]
		l.mu.Lock()
		l.free = append(l.free, s)
		l.mu.Unlock()
	}
	f.Done()
}

// SPDX-License-Identifier: Apache-2.0

package kafkaiotest

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// producer appends records to the logs immediately, and acknowledges them only when Barrier is called. Its fields are
// guarded by the cluster's lock.
type producer struct {
	k       *conn
	err     error
	closed  bool
	unacked []ack // appended and not acknowledged
	acked   int   // how many records were acknowledged
}

type ack struct {
	dest   *kafkaio.Dest
	at     kafkaio.Partition
	offset int64
}

func (k *conn) Producer() kafkaio.Producer {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	l := &producer{k: k}
	k.producers = append(k.producers, l)
	return l
}

// lose removes the unacknowledged records that are still at the end of their logs. The lock must be held.
func (l *producer) lose() {
	for _, a := range slices.Backward(l.unacked) {
		log := l.k.c.log(a.at)
		if n := len(log.recs); n > 0 && log.recs[n-1].Offset == a.offset && log.end == a.offset+1 {
			log.recs, log.end = log.recs[:n-1], a.offset
		}
	}
}

func (l *producer) Append(d *kafkaio.Dest, key, value []byte, timestamp int64, headers []plan.Header) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c := l.k.c
	c.mu.Lock()
	for c.unreachable && !l.closed && !l.k.closed && !l.k.killed {
		c.cond.Wait()
	}
	err := l.failure()
	c.mu.Unlock()
	if err != nil {
		return err
	}
	r := plan.Raw{Key: key, Value: value, Timestamp: timestamp, Headers: headers}.Clone()
	err = l.k.do(ctx, "append", kafkaio.Partition{Topic: d.Topic, Num: d.Num}, func() {
		num := d.Num
		if num == kafkaio.AnyPartition {
			num = d.PartitionOf(key, c.topics[d.Topic].info.Partitions)
		}
		at, offset := c.append(d.Topic, num, r)
		l.unacked = append(l.unacked, ack{d, at, offset})
	})
	return l.fail(err)
}

// failure returns the error of the producer or of its connection. The lock must be held.
func (l *producer) failure() error {
	if l.err == nil && (l.closed || l.k.closed || l.k.killed) {
		return kafkaio.ErrClosed
	}
	return l.err
}

func (l *producer) fail(err error) error {
	l.k.c.mu.Lock()
	defer l.k.c.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
	return err
}

func (l *producer) Barrier(done func(error)) {
	c := l.k.c
	c.mu.Lock()
	before := l.acked + len(l.unacked)
	c.mu.Unlock()
	c.wg.Go(func() {
		c.mu.Lock()
		err := c.wait(context.Background(), l.k, func() bool { return !c.held || l.closed })
		fault := c.fault
		c.mu.Unlock()
		if err == nil && fault != nil {
			err = fault("ack", kafkaio.Partition{})
		}
		c.mu.Lock()
		if err == nil {
			err = l.failure()
		}
		if err == nil {
			n := max(0, before-l.acked) // another call of Barrier may have acknowledged some of them
			for _, a := range l.unacked[:n] {
				a.dest.Acked(a.offset)
			}
			l.unacked = slices.Clone(l.unacked[n:])
			l.acked += n
		}
		c.mu.Unlock()
		done(l.fail(err))
	})
}

func (l *producer) Close() {
	l.k.c.mu.Lock()
	defer l.k.c.mu.Unlock()
	l.closed = true
	l.k.c.cond.Broadcast()
}

// SPDX-License-Identifier: Apache-2.0

package kafkaiotest

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A transaction lists the offsets of records that are in the logs but not yet committed.
type transaction struct{ recs map[kafkaio.Partition][]int64 }

// stable returns the last stable offset: the first offset of an open transaction, or else the log end.
func (l *log) stable() int64 {
	end := l.end
	for offset := range l.open {
		end = min(end, offset)
	}
	return end
}

// finish commits or aborts a transaction, and appends a marker after its records. The lock must be held.
func (c *Cluster) finish(t *transaction, commit bool) {
	if t == nil {
		return
	}
	for p, offsets := range t.recs {
		l := c.log(p)
		if l == nil {
			continue
		}
		for _, offset := range offsets {
			delete(l.open, offset)
		}
		if !commit {
			l.recs = slices.DeleteFunc(l.recs, func(r plan.Raw) bool { return slices.Contains(offsets, r.Offset) })
		}
		l.end++
	}
	c.cond.Broadcast()
}

// txnProducer is a transactional producer. Its fields are guarded by the cluster's lock.
type txnProducer struct {
	k        *conn
	id       string
	begun    bool
	err      error
	closed   bool
	open     *transaction
	cut      *transaction // the transaction that Cut has ended and that is not committed yet
	held     []pending    // records for the next transaction, held while cut is set
	amending bool
}

type pending struct {
	dest *kafkaio.Dest
	num  int32
	raw  plan.Raw
}

func (k *conn) TransactionalProducer(id string) kafkaio.TransactionalProducer {
	return &txnProducer{k: k, id: id}
}

// CheckTransactionLog implements [kafkaio.Cluster].
func (k *conn) CheckTransactionLog(context.Context, string) error { return nil }

// Fence implements kafkaio.Cluster.
func (k *conn) Fence(ctx context.Context, prefix string, from int) error {
	return k.do(ctx, "fence", kafkaio.Partition{}, func() {
		for n := from; k.c.producers[prefix+strconv.Itoa(n)] != nil; n++ {
			k.c.producers[prefix+strconv.Itoa(n)].abort(kerr.InvalidProducerEpoch)
		}
	})
}

// abort fails the producer and aborts its transactions. The lock must be held.
func (l *txnProducer) abort(err error) {
	if l == nil {
		return
	}
	if l.err == nil {
		l.err = err
	}
	l.k.c.finish(l.cut, false)
	l.k.c.finish(l.open, false)
	l.cut, l.open, l.held = nil, nil, nil
}

// Lengthen does nothing, because transactions of this cluster never time out.
func (l *txnProducer) Lengthen(time.Duration) {}

func (l *txnProducer) Begin(ctx context.Context) error {
	err := l.k.do(ctx, "begin", kafkaio.Partition{}, func() {
		if !l.begun {
			l.k.c.producers[l.id].abort(kerr.InvalidProducerEpoch)
			l.k.c.producers[l.id], l.begun = l, true
		}
	})
	l.k.c.mu.Lock()
	defer l.k.c.mu.Unlock()
	if err == nil {
		err = l.failure()
	}
	return err
}

func (l *txnProducer) Append(d *kafkaio.Dest, key, value []byte, timestamp int64, headers []plan.Header) error {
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
	return l.fail(l.k.do(context.Background(), "append", kafkaio.Partition{Topic: d.Topic, Num: d.Num}, func() {
		num := d.Num
		if num == kafkaio.AnyPartition {
			num = d.PartitionOf(key, c.topics[d.Topic].info.Partitions)
		}
		switch p := (pending{d, num, r}); {
		case l.err != nil:
		case l.amending && l.cut != nil:
			l.cut = l.write(l.cut, p)
		case l.cut != nil:
			l.held = append(l.held, p)
		default:
			l.open = l.write(l.open, p)
		}
	}))
}

// write appends a record to a log, as part of a transaction. The lock must be held.
func (l *txnProducer) write(t *transaction, p pending) *transaction {
	if t == nil {
		t = &transaction{map[kafkaio.Partition][]int64{}}
	}
	at, offset := l.k.c.append(p.dest.Topic, p.num, p.raw)
	l.k.c.log(at).open[offset] = true
	t.recs[at] = append(t.recs[at], offset)
	p.dest.Acked(offset)
	return t
}

// failure returns the error of the producer or of its connection. The lock must be held.
func (l *txnProducer) failure() error {
	if l.err == nil && (l.closed || l.k.closed || l.k.killed) {
		return kafkaio.ErrClosed
	}
	return l.err
}

func (l *txnProducer) fail(err error) error {
	l.k.c.mu.Lock()
	defer l.k.c.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
	return err
}

func (l *txnProducer) Barrier(done func(error)) {
	c := l.k.c
	c.mu.Lock()
	held := len(l.held) > 0 && !l.amending
	c.mu.Unlock()
	c.wg.Go(func() {
		c.mu.Lock()
		err := c.wait(context.Background(), l.k, func() bool { return l.closed || !c.held && !(held && l.cut != nil) })
		fault := c.fault
		c.mu.Unlock()
		if err == nil && fault != nil {
			err = fault("ack", kafkaio.Partition{})
		}
		if err == nil {
			c.mu.Lock()
			err = l.failure()
			c.mu.Unlock()
		}
		done(l.fail(err))
	})
}

func (l *txnProducer) Cut() {
	l.k.c.mu.Lock()
	defer l.k.c.mu.Unlock()
	l.cut, l.open = l.open, nil
	if l.cut == nil {
		l.cut = &transaction{}
	}
}

func (l *txnProducer) Amend(fn func()) {
	set := func(on bool) {
		l.k.c.mu.Lock()
		defer l.k.c.mu.Unlock()
		l.amending = on
	}
	set(true)
	defer set(false)
	fn()
}

func (l *txnProducer) Commit(ctx context.Context, m kafkaio.Member, offsets map[kafkaio.Partition]kafkaio.Position) error {
	var refused error
	err := l.k.do(ctx, "commit", kafkaio.Partition{}, func() {
		if refused = l.rejection(m.(*member), offsets); refused == nil {
			l.apply(m.(*member), offsets)
		}
	})
	if err == nil {
		err = refused
	}
	if err == nil { // the transaction is committed, but the response may be lost
		err = l.k.step(ctx, "end", kafkaio.Partition{})
	}
	return l.fail(err)
}

// rejection returns the reason why the cluster rejects a commit, or nil. The lock must be held.
func (l *txnProducer) rejection(m *member, offsets map[kafkaio.Partition]kafkaio.Position) error {
	if err := l.failure(); err != nil {
		return err
	}
	for p := range offsets {
		if m.owned[p] == nil && slices.Contains(m.cfg.Topics, p.Topic) {
			return kafkaio.ErrGivenAway
		}
	}
	return nil
}

// apply commits the offsets and the transaction that Cut has ended, and begins the next transaction. The lock must be
// held.
func (l *txnProducer) apply(m *member, offsets map[kafkaio.Partition]kafkaio.Position) {
	c := l.k.c
	c.finish(l.cut, true)
	l.cut = nil
	for _, p := range l.held {
		l.open = l.write(l.open, p)
	}
	l.held = nil
	if c.offsets[m.g.id] == nil {
		c.offsets[m.g.id] = map[kafkaio.Partition]kafkaio.Position{}
	}
	for p, pos := range offsets {
		if c.log(p) != nil {
			c.offsets[m.g.id][p] = pos
		}
	}
}

func (l *txnProducer) Close() {
	l.k.c.mu.Lock()
	defer l.k.c.mu.Unlock()
	l.closed = true
	l.k.c.cond.Broadcast()
}

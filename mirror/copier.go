// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/mirror/internal/ledger"
	"github.com/millrace/millrace/mirror/internal/repack"
)

const (
	// flowPages is how many pages of offsets a flow keeps, in equal shares for its partitions but at least leastPages each.
	flowPages, leastPages = 1 << 16, 16
	// grace is how long the last commit may take.
	grace = 10 * time.Second
	// slowWrite is the time for the batches of one answer from which fewer, larger ones are sent.
	slowWrite = 250 * time.Millisecond
	// afterError is the pause of a partition whose leader has not answered.
	afterError = 200 * time.Millisecond
)

// A copier moves the records. While it writes one answer of a broker, it fetches the next.
type copier struct {
	*flow
	producer *producer
	follower *follower
	ledger   *ledger.Ledger
	// copied has the offsets of the last copies of a commit. Capacity 1: while it is full, they wait for the next commit.
	copied chan map[ledger.Key]ledger.Point

	known map[ledger.Key]*lane // all of the session
	lanes []*lane              // those of the newest routes

	fetches sync.WaitGroup
	busy    map[int32]bool // brokers that a fetch is out to
	answers chan *fetch

	records, bytes map[string]int64 // written since the last commit, by topic
	committed      time.Time
}

func newCopier(f *flow, p *producer, follower *follower) *copier {
	return &copier{
		flow: f, producer: p, follower: follower, ledger: f.book.state.Clone(), copied: make(chan map[ledger.Key]ledger.Point, 1),
		known: map[ledger.Key]*lane{}, busy: map[int32]bool{}, answers: make(chan *fetch), records: map[string]int64{}, bytes: map[string]int64{},
	}
}

func (c *copier) run(ctx context.Context) error {
	defer close(c.copied)
	defer c.fetches.Wait()
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	// Writing outlasts ctx, so that the last commit can be made.
	writing, stopWriting := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWriting()
	defer context.AfterFunc(ctx, func() {
		_ = backoff.Sleep(writing, grace) // or until the last commit is made
		stopWriting()
	})()
	due := time.NewTicker(c.CommitInterval)
	defer due.Stop()
	for ctx.Err() == nil {
		c.ask(reading)
		var err error
		select {
		case <-ctx.Done():
		case routes := <-c.follower.routes:
			err = c.follow(routes)
		case r := <-c.answers:
			fresh := c.take(r)
			c.ask(reading)
			if err = c.write(writing, fresh); err == nil {
				r.answer.Release()
			}
		case <-due.C:
			err = c.commit(writing)
		}
		if err != nil {
			return err
		}
	}
	if cause := context.Cause(ctx); errors.Is(cause, errReplaced) || errors.Is(cause, errCopyDeleted) {
		return nil
	}
	return c.commit(writing, ledger.Claim(""))
}

// follow takes new routes.
func (c *copier) follow(routes []route) error {
	c.lanes = c.lanes[:0]
	for i := range routes {
		r := &routes[i]
		if err := c.producer.know(r.copy, r.to); err != nil {
			return err
		}
		for partition := range int32(len(r.from.leaders)) {
			l := c.lane(ledger.Key{Topic: r.topic, Partition: partition})
			l.route = r
			c.verify(l)
			c.lanes = append(c.lanes, l)
			if r.from.leader(partition).node < 0 || r.to.leader(partition).node < 0 {
				c.follower.hurry()
			}
		}
	}
	return nil
}

// ask starts a fetch from each broker that has none.
func (c *copier) ask(ctx context.Context) {
	now, fetches := time.Now(), map[int32]*fetch{}
	for _, l := range c.lanes {
		node := l.route.from.leader(l.key.Partition).node
		if node < 0 || c.busy[node] || l.fetching || now.Before(l.notBefore) || l.route.to.leader(l.key.Partition).node < 0 {
			continue
		}
		if fetches[node] == nil {
			fetches[node] = &fetch{node: node}
		}
		l.fetching = true
		fetches[node].asked = append(fetches[node].asked, &asked{
			lane: l, turn: l.turn, route: l.route, partition: l.key.Partition, offset: l.ahead, lastEpoch: l.epochToCompare(), hurry: l.hurry,
			witness: l.Witness, witnessDue: l.witnessDue(now),
		})
	}
	for node, r := range fetches {
		// A broker fills its answer in the order of the request.
		slices.SortStableFunc(r.asked, func(a, b *asked) int { return a.lane.served.Compare(b.lane.served) })
		c.busy[node] = true
		c.fetches.Go(func() {
			c.fetch(ctx, r)
			select {
			case c.answers <- r:
			case <-ctx.Done():
			}
		})
	}
}

// take moves the lanes of an answer ahead, and returns the parts that are to be written.
func (c *copier) take(r *fetch) (fresh []*asked) {
	delete(c.busy, r.node)
	c.troubles.tell(fmt.Sprintf("fetch from broker %d of %s", r.node, c.source.alias), r.err)
	now := time.Now()
	for _, a := range r.asked {
		l := a.lane
		l.fetching = false
		switch {
		case a.turn != l.turn:
		case r.err != nil || kerr.IsRetriable(a.err) || a.outside && l.doubt.Rejects(a.route.from.leader(a.partition).epoch, l.aheadEpoch):
			l.notBefore, l.witnessed = now.Add(afterError), time.Time{}
			c.follower.hurry()
		case a.err != nil:
			c.holdUp(l, fmt.Errorf("read from %s: %w", c.source.alias, a.err))
		case a.replaced:
			c.reset(l, 0, ledger.Point{}, sourceReplaced)
		case a.outside || a.diverged:
			l.logStart = max(l.logStart, a.logStart)
			c.relocate(l, a.Next, a.diverged)
		default:
			if a.Next > a.offset {
				l.ahead, l.aheadEpoch, l.served = a.Next, a.Epoch, now
				l.pace(a.stable - a.Next)
			}
			if !a.newWitness.IsZero() {
				l.Witness, l.witnessed = a.newWitness, now
			}
			l.logStart, l.stable, l.Started = a.logStart, a.stable, true
			l.doubt = topicreader.Doubt{}
			l.compared = a.route.from.leader(a.partition).epoch
			fresh = append(fresh, a)
		}
	}
	return fresh
}

// write sends the batches of an answer, in rounds of one per partition.
func (c *copier) write(ctx context.Context, left []*asked) error {
	for round, began := 0, time.Now(); ; round++ {
		left = slices.DeleteFunc(left, func(a *asked) bool {
			l := a.lane
			if a.turn == l.turn && round == len(a.Batches) && (a.Next > a.offset || a.Next >= a.stable) {
				c.advance(l, a.Next, l.aheadEpoch)
			}
			return a.turn != l.turn || round == len(a.Batches)
		})
		if len(left) == 0 {
			return nil
		}
		parcels := make([]*parcel, len(left))
		for i, a := range left {
			parcels[i] = &parcel{to: ledger.Key{Topic: a.route.copy, Partition: a.partition}, bytes: a.Batches[round].Bytes}
		}
		if err := c.producer.send(ctx, parcels); err != nil {
			return err
		}
		slow := time.Since(began) > slowWrite
		for i, a := range left {
			a.lane.hurry = a.lane.hurry || slow
			if err := c.note(a.lane, &a.Batches[round], parcels[i]); err != nil {
				return err
			}
		}
	}
}

// note enters a batch that was sent into the ledger.
func (c *copier) note(l *lane, b *repack.Batch, sent *parcel) error {
	switch {
	case sent.refused != nil:
		c.holdUp(l, fmt.Errorf("write to %s on %s: %w", sent.to.Topic, c.target.alias, sent.refused))
		return nil
	case sent.base < l.End().Down:
		// The next session aborts this batch, so that it does not precede the records that are copied again.
		c.shortened[l.key] = sent.base
		return fmt.Errorf("%s-%d on %s is shorter than it was", sent.to.Topic, sent.to.Partition, c.target.alias)
	}
	down := sent.base
	for _, span := range b.Spans {
		l.Add(ledger.Point{Up: span.First, Down: down}, span.Count)
		down += span.Count
	}
	c.advance(l, l.End().Up, -1)
	l.Latest, l.unsynced = b.Latest, true
	c.records[l.key.Topic] += int64(sent.records)
	c.bytes[l.key.Topic] += int64(len(sent.bytes))
	b.Release()
	return nil
}

// commit saves what has changed in the ledger and ends the transaction. With no change it still shows from time to time
// that the process is alive.
func (c *copier) commit(ctx context.Context, last ...ledger.Record) error {
	var changes []ledger.Record
	for key, l := range c.known {
		l.Trim(l.logStart, max(flowPages/len(c.known), leastPages))
		changes = l.AppendChanges(changes, key)
	}
	if now := time.Now(); len(changes)+len(last)+len(c.producer.added) > 0 || now.Sub(c.committed) >= c.TakeoverAfter/5 {
		if err := c.producer.save(ctx, c.book.topic, slices.Concat(changes, []ledger.Record{ledger.Alive(now.UnixMilli())}, last)); err != nil {
			return err
		}
		if err := c.producer.commit(ctx); err != nil {
			return err
		}
		c.committed = now
		maps.DeleteFunc(c.shortened, func(key ledger.Key, _ int64) bool { return c.known[key] != nil })
	}
	c.meter.commit(c.lanes, c.records, c.bytes)
	clear(c.records)
	clear(c.bytes)
	c.offerSyncs()
	return nil
}

func (c *copier) offerSyncs() {
	if len(c.copied) > 0 {
		return
	}
	last := map[ledger.Key]ledger.Point{}
	for _, l := range c.lanes {
		if l.unsynced {
			last[l.key], l.unsynced = ledger.Point{Up: l.End().Up - 1, Down: l.End().Down - 1}, false
		}
	}
	if len(last) > 0 {
		c.copied <- last
	}
}

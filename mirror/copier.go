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
	// The ledger stores its mapping from source to target offsets in pages. A flow keeps flowPages of them, divided
	// equally among its partitions. Each partition may keep at least leastPages.
	flowPages, leastPages = 1 << 16, 16
	// grace is how long the final commit may take at shutdown.
	grace = 10 * time.Second
	// If writing one fetch response to the target takes longer than slowWrite, the copier starts to merge the batches
	// of the response's partitions into fewer, larger ones.
	slowWrite = 250 * time.Millisecond
	// afterError is how long a partition pauses after a failed fetch.
	afterError = 200 * time.Millisecond
)

// A copier copies a flow's records from the source to the target. While it writes one fetch response, it fetches the
// next. It records its progress in the ledger, the state that the flow commits on the target.
type copier struct {
	*flow
	producer *producer
	follower *follower
	ledger   *ledger.Ledger
	// copied passes the offsets of each partition's last committed record to the goroutine that writes MirrorMaker 2's
	// offset syncs. Its capacity is 1. If it is full at a commit, the new offsets are sent at a later commit.
	copied chan map[ledger.Key]ledger.Point

	known      map[ledger.Key]*partitionState // all partitions seen in this session
	partitions []*partitionState              // the partitions that are currently being copied

	fetches   sync.WaitGroup
	busy      map[int32]bool // brokers with a fetch in flight
	responses chan *fetch

	records, bytes map[string]int64 // written since the last commit, by topic
	committed      time.Time
}

func newCopier(f *flow, p *producer, follower *follower) *copier {
	return &copier{
		flow: f, producer: p, follower: follower, ledger: f.positions.state.Clone(), copied: make(chan map[ledger.Key]ledger.Point, 1),
		known: map[ledger.Key]*partitionState{}, busy: map[int32]bool{}, responses: make(chan *fetch), records: map[string]int64{}, bytes: map[string]int64{},
	}
}

func (c *copier) run(ctx context.Context) error {
	defer close(c.copied)
	defer c.fetches.Wait()
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	// The context for writing stays alive after ctx ends, so that the last commit can be made.
	writing, stopWriting := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWriting()
	defer context.AfterFunc(ctx, func() {
		_ = backoff.Sleep(writing, grace) // returns early once the last commit is made
		stopWriting()
	})()
	due := time.NewTicker(c.CommitInterval)
	defer due.Stop()
	for ctx.Err() == nil {
		c.startFetches(reading)
		var err error
		select {
		case <-ctx.Done():
		case routes := <-c.follower.routes:
			err = c.follow(routes)
		case r := <-c.responses:
			fresh := c.take(r)
			c.startFetches(reading)
			if err = c.write(writing, fresh); err == nil {
				r.response.Release()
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

// follow applies new routes. A route pairs a source topic with its copy, and has the partition leaders of both.
func (c *copier) follow(routes []route) error {
	c.partitions = c.partitions[:0]
	for i := range routes {
		r := &routes[i]
		if err := c.producer.setLeaders(r.copy, r.to); err != nil {
			return err
		}
		for partition := range int32(len(r.from.leaders)) {
			l := c.stateOf(ledger.Key{Topic: r.topic, Partition: partition})
			l.route = r
			c.verify(l)
			c.partitions = append(c.partitions, l)
			if r.from.leader(partition).node < 0 || r.to.leader(partition).node < 0 {
				c.follower.refreshSoon()
			}
		}
	}
	return nil
}

// startFetches starts a fetch from each broker that has none in flight.
func (c *copier) startFetches(ctx context.Context) {
	now, fetches := time.Now(), map[int32]*fetch{}
	for _, l := range c.partitions {
		node := l.route.from.leader(l.key.Partition).node
		if node < 0 || c.busy[node] || l.fetching || now.Before(l.notBefore) || l.route.to.leader(l.key.Partition).node < 0 {
			continue
		}
		if fetches[node] == nil {
			fetches[node] = &fetch{node: node}
		}
		l.fetching = true
		fetches[node].partitions = append(fetches[node].partitions, &fetchPartition{
			state: l, generation: l.generation, route: l.route, partition: l.key.Partition, offset: l.ahead, lastEpoch: l.epochToCompare(), merge: l.merge,
			witness: l.Witness, witnessDue: l.witnessDue(now),
		})
	}
	for node, r := range fetches {
		// A broker fills its response in request order, so the partitions that have waited longest go first.
		slices.SortStableFunc(r.partitions, func(a, b *fetchPartition) int { return a.state.served.Compare(b.state.served) })
		c.busy[node] = true
		c.fetches.Go(func() {
			c.fetch(ctx, r)
			select {
			case c.responses <- r:
			case <-ctx.Done():
			}
		})
	}
}

// take advances the fetch positions for a response, handles its errors, and returns the partitions to write.
func (c *copier) take(r *fetch) (fresh []*fetchPartition) {
	delete(c.busy, r.node)
	c.failures.report(fmt.Sprintf("fetch from broker %d of %s", r.node, c.source.alias), r.err)
	now := time.Now()
	for _, a := range r.partitions {
		l := a.state
		l.fetching = false
		switch {
		case a.generation != l.generation:
		case r.err != nil || kerr.IsRetriable(a.err) || a.outside && l.doubt.Rejects(a.route.from.leader(a.partition).epoch, l.aheadEpoch):
			l.notBefore, l.witnessed = now.Add(afterError), time.Time{}
			c.follower.refreshSoon()
		case a.err != nil:
			c.block(l, fmt.Errorf("read from %s: %w", c.source.alias, a.err))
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

// write sends the batches of a fetch response, in rounds of one batch per partition.
func (c *copier) write(ctx context.Context, left []*fetchPartition) error {
	for round, began := 0, time.Now(); ; round++ {
		left = slices.DeleteFunc(left, func(a *fetchPartition) bool {
			l := a.state
			if a.generation == l.generation && round == len(a.Batches) && (a.Next > a.offset || a.Next >= a.stable) {
				c.advance(l, a.Next, l.aheadEpoch)
			}
			return a.generation != l.generation || round == len(a.Batches)
		})
		if len(left) == 0 {
			return nil
		}
		batches := make([]*outgoingBatch, len(left))
		for i, a := range left {
			batches[i] = &outgoingBatch{to: ledger.Key{Topic: a.route.copy, Partition: a.partition}, bytes: a.Batches[round].Bytes}
		}
		if err := c.producer.send(ctx, batches); err != nil {
			return err
		}
		slow := time.Since(began) > slowWrite
		for i, a := range left {
			a.state.merge = a.state.merge || slow
			if err := c.note(a.state, &a.Batches[round], batches[i]); err != nil {
				return err
			}
		}
	}
}

// note records in the ledger the target offsets at which a batch was written, or blocks the partition if the batch was
// rejected.
func (c *copier) note(l *partitionState, b *repack.Batch, sent *outgoingBatch) error {
	switch {
	case sent.rejected != nil:
		c.block(l, fmt.Errorf("write to %s on %s: %w", sent.to.Topic, c.target.alias, sent.rejected))
		return nil
	case sent.base < l.End().Down:
		// The target has lost records, which must be copied again before this batch. End the session, so that the next
		// session aborts the transaction that holds this batch.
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

// commit saves the ledger's changes and commits the transaction. Even without changes it commits from time to time, to
// show standby processes that this process is alive.
func (c *copier) commit(ctx context.Context, last ...ledger.Record) error {
	var changes []ledger.Record
	for key, l := range c.known {
		l.Trim(l.logStart, max(flowPages/len(c.known), leastPages))
		changes = l.AppendChanges(changes, key)
	}
	if now := time.Now(); len(changes)+len(last)+len(c.producer.added) > 0 || now.Sub(c.committed) >= c.TakeoverAfter/5 {
		if err := c.producer.save(ctx, c.positions.topic, slices.Concat(changes, []ledger.Record{ledger.Alive(now.UnixMilli())}, last)); err != nil {
			return err
		}
		if err := c.producer.commit(ctx); err != nil {
			return err
		}
		c.committed = now
		maps.DeleteFunc(c.shortened, func(key ledger.Key, _ int64) bool { return c.known[key] != nil })
	}
	c.meter.commit(c.partitions, c.records, c.bytes)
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
	for _, l := range c.partitions {
		if l.unsynced {
			last[l.key], l.unsynced = ledger.Point{Up: l.End().Up - 1, Down: l.End().Down - 1}, false
		}
	}
	if len(last) > 0 {
		c.copied <- last
	}
}

// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	fetchVersion   = 17
	partitionBytes = 1 << 20 // replica.fetch.max.bytes
	responseBytes  = 2 << 20 // replica.fetch.response.max.bytes

	longWait  = 500 * time.Millisecond // replica.fetch.wait.max.ms
	shortWait = 50 * time.Millisecond  // used while a replica is out of sync, as each fetch may let it join the ISR
)

var (
	// partitionBackoff is how long a partition is left out after an error.
	partitionBackoff = backoff.Exponential{First: 10 * time.Millisecond, Max: time.Second}
	connectBackoff   = backoff.Exponential{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}
)

// A fetcher copies the partitions of one leader, in an incremental fetch session. To build a request, it examines only
// the replicas that are marked as due. A replica is due if the last response named it, or if it is paused or throttled.
// The leader remembers the positions of all other replicas.
type fetcher struct {
	m      *Manager
	leader int32
	stop   context.CancelFunc

	mu        sync.Mutex
	assigned  []*topics.Partition // replaced, never modified
	fresh     bool                // the goroutine in run has not seen the latest assignment yet
	interrupt context.CancelFunc  // ends the connection

	// These belong to the goroutine that executes the method run:
	copies  []*replica
	byID    map[meta.PartitionID]*replica
	session session
	taken   []topics.Copy // a buffer that is reused for each response

	due       []*replica
	revision  uint64 // [topics.Registry.Revision] when all replicas were last marked as due
	outOfSync bool   // some replica is out of sync in that revision
}

// A replica is a partition as its fetcher knows it.
type replica struct {
	*topics.Partition
	due       bool // it is in its fetcher's due list
	throttled bool
	pause     time.Duration // the pause after its last error; 0 if there was no error
	resume    time.Time
}

func (r *replica) id() meta.PartitionID { return meta.PartitionID{Topic: r.Topic.ID, Index: r.Index} }

func newFetcher(m *Manager, leader int32, stop context.CancelFunc) *fetcher {
	return &fetcher{m: m, leader: leader, stop: stop, interrupt: func() {}}
}

// assign replaces the partitions. If they change, the fetch in flight is cancelled, because it may be waiting for
// records of the old partitions.
func (f *fetcher) assign(parts []*topics.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(parts, f.assigned) {
		f.assigned, f.fresh = parts, true
		f.interrupt()
	}
}

// takeAssigned starts to use the latest assignment of partitions, and returns a context that ends at the next change.
func (f *fetcher) takeAssigned(ctx context.Context) (context.Context, context.CancelFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ctx, f.interrupt = context.WithCancel(ctx)
	if f.fresh {
		f.fresh, f.copies, f.due, f.byID = false, nil, nil, make(map[meta.PartitionID]*replica, len(f.assigned))
		for _, p := range f.assigned {
			r := &replica{Partition: p}
			f.copies, f.byID[r.id()] = append(f.copies, r), r
		}
	}
	return ctx, f.interrupt
}

func (f *fetcher) run(ctx context.Context) {
	for try := 1; ctx.Err() == nil; try++ {
		round, cancel := f.takeAssigned(ctx)
		answered, err := f.follow(round)
		if answered {
			try = 1
		}
		if round.Err() == nil {
			f.m.cfg.Logger.Debug("fetch from a leader", "leader", f.leader, "err", err)
			machine.Pause(round, connectBackoff.Delay(try))
		}
		cancel()
	}
}

// follow fetches over one connection until it fails, and reports whether the leader responded at all.
func (f *fetcher) follow(ctx context.Context) (answered bool, err error) {
	member := f.m.cfg.Member
	leader, _ := member.Meta.Image().Broker(f.leader)
	nc, err := member.Mesh.Stream(ctx, leader.Addr, server.Peer)
	if err != nil {
		return false, err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	c := conn{Conn: nc, timeout: f.m.cfg.Timeout}
	f.session.restart()
	for ; ; answered = true {
		req := f.request(time.Now())
		if len(f.session.asked) == 0 { // all replicas are paused
			if f.session.restart(); !machine.Pause(ctx, time.Duration(req.MaxWaitMillis)*time.Millisecond) {
				return answered, ctx.Err()
			}
			continue
		}
		resp, err := c.fetch(req)
		if err != nil {
			return answered, err
		}
		f.session.advance(resp)
		f.applyResponse(context.WithoutCancel(ctx), resp)
	}
}

// request returns the next fetch of the session.
func (f *fetcher) request(now time.Time) *kmsg.FetchRequest {
	self, wait := &f.m.cfg.Member.Self, longWait
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxBytes = fetchVersion, 1, responseBytes
	req.ReplicaState.ID, req.ReplicaState.Epoch = self.ID, self.Epoch
	f.session.begin(req)
	f.refreshDue()
	f.m.checks.Add(uint64(len(f.due)))
	f.due = slices.DeleteFunc(f.due, func(r *replica) bool {
		if now.Before(r.resume) {
			wait = min(wait, r.resume.Sub(now)+time.Millisecond)
			f.session.forget(req, r.id())
			return false
		}
		f.addPosition(req, r)
		r.due = r.throttled // it stays due, because its byte limit changes with time
		return !r.due
	})
	if f.outOfSync {
		wait = min(wait, shortWait)
	}
	req.MaxWaitMillis = int32(wait.Milliseconds())
	return req
}

// refreshDue marks all replicas as due if the session is new, or if [topics.Registry.Revision] has changed.
func (f *fetcher) refreshDue() {
	revision := f.m.cfg.Topics.Revision()
	if f.session.epoch != 0 && revision == f.revision {
		return
	}
	f.revision, f.outOfSync = revision, false
	for _, r := range f.copies {
		f.makeDue(r)
	}
}

func (f *fetcher) makeDue(r *replica) {
	if !r.due {
		r.due, f.due = true, append(f.due, r)
	}
}

// addPosition adds a replica's position to req, or removes the replica from the session if it cannot follow.
func (f *fetcher) addPosition(req *kmsg.FetchRequest, r *replica) {
	self, last := f.m.cfg.Member.Self.ID, isr.EndOf(r.Log)
	r.throttled = false
	// Check this only after reading the log's end. If the replica was replaced or had failed by the time of that read,
	// the end may cover records that are not flushed or came from another leader.
	if r.Gone() != nil || r.Failure() != nil {
		f.session.forget(req, r.id())
		return
	}
	at := position{r.Epoch, last, r.Log.LogStartOffset(), partitionBytes}
	if !slices.Contains(r.State().ISR, self) {
		f.outOfSync = true
		if r.throttled = r.Topic.Config().FollowerThrottled.Has(r.Index, self); r.throttled {
			at.maxBytes = f.m.Inbound.Allowed(partitionBytes)
		}
	}
	f.session.add(req, r.id(), at)
}

// applyResponse applies a fetch response. The records of all partitions are appended together, so that they share disk
// flushes.
func (f *fetcher) applyResponse(ctx context.Context, resp *kmsg.FetchResponse) {
	copies := f.taken[:0]
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			switch r := f.byID[meta.PartitionID{Topic: t.TopicID, Index: p.Partition}]; {
			case r == nil:
			case p.ErrorCode != 0 || p.DivergingEpoch.EndOffset >= 0:
				f.noteResult(r, f.handleRejection(ctx, r, p))
			default:
				f.count(r, len(p.RecordBatches))
				copies = append(copies, topics.Copy{
					Part: r.Partition, Batches: p.RecordBatches, HighWatermark: p.HighWatermark, LogStart: p.LogStartOffset,
				})
			}
		}
	}
	topics.Replicate(ctx, copies)
	for i := range copies {
		c := &copies[i]
		f.noteResult(f.byID[meta.PartitionID{Topic: c.Part.Topic.ID, Index: c.Part.Index}], c.Err)
	}
	clear(copies) // they reference the response's memory
	f.taken = copies
}

// errReplaced pauses a replica until the manager assigns its replacement partition.
var errReplaced = errors.New("the partition was replaced")

// handleRejection handles a partition response with an error or a diverging epoch, and returns why the replica pauses.
func (f *fetcher) handleRejection(ctx context.Context, r *replica, p *kmsg.FetchResponseTopicPartition) error {
	switch {
	case p.ErrorCode == kerr.OffsetOutOfRange.Code && p.LogStartOffset >= 0:
		f.m.truncations.Add(1)
		return cmp.Or(r.Reset(ctx, p.LogStartOffset), errReplaced)
	case p.ErrorCode != 0:
		return kerr.ErrorForCode(p.ErrorCode)
	}
	f.m.truncations.Add(1)
	return cmp.Or(r.Truncate(ctx, isr.EpochEnd{Epoch: p.DivergingEpoch.Epoch, End: p.DivergingEpoch.EndOffset}), errReplaced)
}

// count notes bytes that were fetched for a replica.
func (f *fetcher) count(r *replica, bytes int) {
	f.m.copied.Add(uint64(bytes))
	if r.throttled {
		f.m.Inbound.Charge(bytes)
	}
}

// noteResult is called for each replica that a response names. It marks the replica as due, and pauses it after an
// error. Errors are normal while a leader change propagates, so only persistent ones are logged.
func (f *fetcher) noteResult(r *replica, err error) {
	f.makeDue(r)
	if err == nil {
		r.pause = 0
		return
	}
	before := r.pause
	r.pause = partitionBackoff.After(r.pause)
	r.resume = time.Now().Add(r.pause)
	if r.pause == partitionBackoff.Max && before < r.pause {
		f.m.cfg.Logger.Warn("a replica can't follow its leader", "topic", r.Topic.Name, "partition", r.Index, "leader", f.leader, "err", err)
	}
}

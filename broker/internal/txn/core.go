// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
)

const (
	// expiryInterval is the time between sweeps for expired transactional ids.
	expiryInterval = time.Hour
	// markPause is the delay before a failed marker write is retried.
	markPause = time.Second
)

// A core is the state machine for the transactional ids of one partition of __transaction_state. See [machine.Core].
type core struct {
	cfg    Config
	byID   map[string]*transaction
	timers machine.Timers[timerKey]
	now    time.Time // never goes back
	seq    uint64    // records emitted so far

	restoring       int     // the number of transactions from before the restart that still need markers
	recoveryWaiters []token // requests that wait until no such transaction is left

	fx effects // effects of the current step
}

func newCore(cfg Config) *core { return &core{cfg: cfg, byID: make(map[string]*transaction)} }

// An event is something that happened to the ids of a partition.
type event interface{ apply(c *core) }

// A request is an event that can be queued while a transaction ends.
type request interface {
	event
	reject(c *core, code int16)
}

// A token identifies a request that waits for its reply.
type token = machine.Token

// effects is the output of a step. Package machine, which drives the core, carries the effects out.
type effects struct {
	records  []machine.Record
	replies  []machine.Reply
	notes    []machine.Note
	jobs     []job
	deadline time.Time
}

// A job is I/O on the partitions of a transaction: see [Coordinator.do]. It begins once the state record with the
// number job.after is committed.
type job struct {
	id     string
	of     *ending // the commit or abort; nil when rewriting the markers of an earlier commit
	flush  []Partition
	marker Marker
	places []Place
	after  uint64
}

type timerKind uint8

const (
	timerEnd    timerKind = iota // a transaction is open for too long
	timerMark                    // markers are to be written again
	timerExpiry                  // it is time to delete expired ids
)

// A timerKey names a timer.
type timerKey struct {
	kind timerKind
	id   string
}

// Compare orders timers that are due at the same time.
func (k timerKey) Compare(other timerKey) int {
	return cmp.Or(cmp.Compare(k.kind, other.kind), cmp.Compare(k.id, other.id))
}

// step fires the timers that are due, applies ev, which may be nil, and returns the effects of both.
func (c *core) step(now time.Time, ev event) effects {
	c.begin(now)
	for key := range c.timers.Due(c.now) {
		c.fire(key)
	}
	if ev != nil {
		ev.apply(c)
	}
	c.fx.deadline = c.timers.Next()
	return c.fx
}

// loaded ends the replay and resumes the transactions that were about to end.
func (c *core) loaded(now time.Time) effects {
	c.begin(now)
	c.timers.Set(timerKey{kind: timerExpiry}, c.now.Add(expiryInterval))
	for _, id := range slices.Sorted(maps.Keys(c.byID)) {
		t := c.byID[id]
		if u := t.unsettled; u != nil {
			t.restoring = true
			c.restoring++
			c.fx.jobs = append(c.fx.jobs, job{id: id, marker: c.marker(u.by, true), places: u.places})
		}
		switch t.state {
		case PrepareCommit, PrepareAbort:
			t.ending = &ending{commit: t.state == PrepareCommit, by: t.owner, restored: true}
			c.restoring++
			// The markers of the previous commit must be rewritten first. Otherwise the new markers could end the
			// previous transaction.
			if !t.restoring {
				c.mark(t)
			}
		case Ongoing:
			c.startTimeout(t)
		default: // nothing to do
		}
	}
	c.fx.deadline = c.timers.Next()
	return c.fx
}

// A restoredEvent reports that the markers of a commit from before the restart are written.
type restoredEvent struct{ id string }

func (e restoredEvent) apply(c *core) {
	if t := c.byID[e.id]; t != nil {
		if t.restoring = false; t.ending != nil {
			c.mark(t)
		} else {
			c.release(t)
		}
	}
	c.restoring--
	c.notifyRecovered()
}

// An awaitRecoveryEvent gets its reply once all transactions that were ending before the restart have ended.
type awaitRecoveryEvent struct{ token token }

func (e awaitRecoveryEvent) apply(c *core) {
	c.recoveryWaiters = append(c.recoveryWaiters, e.token)
	c.notifyRecovered()
}

func (c *core) notifyRecovered() {
	if c.restoring > 0 {
		return
	}
	for _, t := range c.recoveryWaiters {
		c.reply(nil, t, nil)
	}
	c.recoveryWaiters = nil
}

func (c *core) begin(now time.Time) {
	if now.After(c.now) {
		c.now = now
	}
	c.fx = effects{}
}

func (c *core) fire(key timerKey) {
	t := c.byID[key.id]
	switch {
	case key.kind == timerExpiry:
		c.timers.Set(key, c.now.Add(expiryInterval))
		c.expire()
	case t == nil:
	case t.restoring:
		c.timers.Set(key, c.now.Add(markPause))
	case key.kind == timerEnd && t.state == Ongoing && t.ending == nil:
		c.note("transaction is aborted: it was open for longer than its timeout", t)
		c.abort(t, false)
	case key.kind == timerMark && t.ending != nil:
		c.mark(t)
	}
}

// expire deletes the ids that have been unused for IDExpiration.
func (c *core) expire() {
	for _, id := range slices.Sorted(maps.Keys(c.byID)) {
		t := c.byID[id]
		if t.state.complete() && !t.busy() && c.now.Sub(time.UnixMilli(t.updated)) >= c.cfg.IDExpiration {
			delete(c.byID, id)
			c.seq++
			c.fx.records = append(c.fx.records, tombstone(id))
		}
	}
}

// emit emits a record with the current state of t. Two kinds of records are synced to disk before any client learns of
// them. One is a commit decision. The other is a change of the owning producer, because after a power failure the next
// producer could otherwise get the same epoch.
func (c *core) emit(t *transaction) {
	t.updated = c.now.UnixMilli()
	c.seq++
	t.lastSeq = c.seq
	r := t.record()
	r.Durable = t.state == PrepareCommit || t.owner != t.synced
	t.synced = t.owner
	c.fx.records = append(c.fx.records, r)
}

// reply queues a reply that is sent once all records of t so far, including this step's, are committed. If t is nil,
// the reply waits for the records of all ids.
func (c *core) reply(t *transaction, to token, body any) {
	after := c.seq
	if t != nil {
		after = t.lastSeq
	}
	c.replyAfter(after, to, body)
}

func (c *core) replyAfter(after uint64, to token, body any) {
	if to != 0 {
		c.fx.replies = append(c.fx.replies, machine.Reply{Token: to, Body: body, After: after})
	}
}

func (c *core) note(text string, t *transaction) {
	c.fx.notes = append(c.fx.notes, machine.Note{Text: text, Attrs: t.attrs()})
}

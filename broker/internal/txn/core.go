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
	// expiryInterval is the time between sweeps for ids that nobody uses any more.
	expiryInterval = time.Hour
	// markPause is how long after a failure markers are tried again.
	markPause = time.Second
)

// A core holds the transactional ids of one partition of __transaction_state. See [machine.Core].
type core struct {
	cfg    Config
	byID   map[string]*transaction
	timers machine.Timers[timerKey]
	now    time.Time // never goes back
	seq    uint64    // records emitted so far

	restoring int     // transactions of before the restart whose markers are still to be written
	settling  []token // who waits for that

	fx effects // of the step under way
}

func newCore(cfg Config) *core { return &core{cfg: cfg, byID: make(map[string]*transaction)} }

// An event is something that happened to the ids of a partition.
type event interface{ apply(c *core) }

// A request is an event that can wait.
type request interface {
	event
	refuse(c *core, code int16)
}

// A token names a request that waits for its reply.
type token = machine.Token

// effects is what a step asks of its machine.
type effects struct {
	records  []machine.Record
	replies  []machine.Reply
	notes    []machine.Note
	jobs     []job
	deadline time.Time
}

// A job is work on the logs: see [Coordinator.do]. It begins once the record of number after is committed.
type job struct {
	id     string
	of     *ending // what it is for; nil: markers of a commit before the restart
	flush  []Partition
	marker Marker
	places []Place
	after  uint64
}

type timerKind uint8

const (
	timerEnd    timerKind = iota // a transaction is open for too long
	timerMark                    // markers are to be written again
	timerExpiry                  // ids are swept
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

// loaded ends the replay: transactions that were about to end go on with that.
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
			if !t.restoring { // else its markers would end the transaction before
				c.mark(t)
			}
		case Ongoing:
			c.limit(t)
		default: // nothing to do
		}
	}
	c.fx.deadline = c.timers.Next()
	return c.fx
}

// A restoredEvent says that the markers of a commit before the restart are written.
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
	c.tellSettled()
}

// A settledEvent asks to be told when all transactions have ended that were about to before the restart.
type settledEvent struct{ token token }

func (e settledEvent) apply(c *core) {
	c.settling = append(c.settling, e.token)
	c.tellSettled()
}

func (c *core) tellSettled() {
	if c.restoring > 0 {
		return
	}
	for _, t := range c.settling {
		c.reply(nil, t, nil)
	}
	c.settling = nil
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

// expire forgets the ids that nobody has used for long.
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

// emit adds the record of t as it is now. What says that a transaction is committed is on the disk before it is told, and
// so is a new owner: a power cut must not have the next one use the same epoch.
func (c *core) emit(t *transaction) {
	t.updated = c.now.UnixMilli()
	c.seq++
	t.lastSeq = c.seq
	r := t.record()
	r.Durable = t.state == PrepareCommit || t.owner != t.synced
	t.synced = t.owner
	c.fx.records = append(c.fx.records, r)
}

// reply answers once the records of t so far, those of this step included, are committed. A nil t stands for those of
// all ids.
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

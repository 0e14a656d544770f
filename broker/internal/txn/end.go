// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"log/slog"
	"math"

	"github.com/millrace/millrace/internal/debug/mutant"
)

// An ending is what is done to end the transaction of an id.
type ending struct {
	commit  bool
	by      producer // whose markers are written
	token   token    // of the EndTxn request that asked for it; 0: none did
	version int16    // of that request
	after   uint64   // number of the record that says so

	restored bool // it was about to end before the restart
}

// An endEvent is an EndTxn request. Its reply is an ended.
type endEvent struct {
	token   token
	version int16 // of the request: since 5 each transaction has an epoch of its own (KIP-890)
	id      string
	by      producer
	commit  bool
	fresh   int64 // a new producer id, in case that the epochs are used up; 0: to be asked for
}

// An ended is the answer to an EndTxn request, and tells who may begin the next transaction.
type ended struct {
	code int16
	next producer
}

func (e endEvent) apply(c *core) {
	t := c.byID[e.id]
	if t == nil {
		c.reply(nil, e.token, ended{code: errInvalidProducerMapping})
		return
	}
	if t.busy() {
		t.waiting = append(t.waiting, e)
		return
	}
	perTransaction := e.version >= 5
	again := perTransaction && e.by == t.before && t.state.complete() && t.state != Empty
	switch {
	case !again && e.by.id != t.owner.id:
		c.reply(t, e.token, ended{code: errInvalidProducerMapping})
	case !again && e.by != t.owner:
		c.reply(t, e.token, ended{code: errProducerFenced})
	case t.state == Ongoing:
		c.end(t, e)
	case (again || !perTransaction) && t.state == e.outcome(): // the answer was lost
		c.reply(t, e.token, ended{next: t.owner})
	case perTransaction && !again && !e.commit: // a transaction that has written nothing
		c.end(t, e)
	default:
		c.reply(t, e.token, ended{code: errInvalidTxnState})
	}
}

// outcome is the state after the transaction has ended as e asks.
func (e *endEvent) outcome() State {
	if e.commit {
		return CompleteCommit
	}
	return CompleteAbort
}

// needID is the reply to an event that can't be applied without a new producer id.
type needID struct{}

// end begins to end the transaction of t as a client asks.
func (c *core) end(t *transaction, e endEvent) {
	if e.version >= 5 && t.owner.epoch >= lastEpoch && e.fresh == 0 {
		c.reply(t, e.token, needID{})
		return
	}
	t.ending = &ending{commit: e.commit, by: t.owner, token: e.token, version: e.version}
	if e.version >= 5 {
		t.next = none
		if t.owner.epoch >= lastEpoch {
			t.next = e.fresh
		}
		t.ending.by.epoch++ // late records of this transaction are refused from then on
	}
	if !e.commit || len(t.partitions) == 0 {
		c.prepare(t, nil)
		return
	}
	flush := t.sorted()
	if t.unsettled != nil {
		for _, p := range t.unsettled.places {
			if !t.partitions[p.Partition] {
				flush = append(flush, p.Partition)
			}
		}
	}
	c.fx.jobs = append(c.fx.jobs, job{id: t.id, of: t.ending, flush: flush})
}

// abort aborts the open transaction of t without being asked by its owner, who is fenced, unless keep lets it go on.
func (c *core) abort(t *transaction, keep bool) {
	t.ending = &ending{by: producer{t.owner.id, t.owner.epoch}}
	if t.owner.epoch < math.MaxInt16 {
		t.ending.by.epoch++
	}
	t.before = noProducer
	if keep {
		t.before = t.owner
	}
	t.owner = t.ending.by
	c.prepare(t, nil)
}

// A flushedEvent says that what a transaction has written is on the disk.
type flushedEvent struct {
	id   string
	of   *ending
	ends []int64
	err  error
}

func (e flushedEvent) apply(c *core) {
	t := c.byID[e.id]
	if t == nil || t.ending != e.of {
		return
	}
	if e.err != nil {
		c.replyAfter(t.lastSeq, e.of.token, ended{code: errCoordinatorNotAvailable}) // the client asks again
		c.limit(t)
		c.release(t)
		return
	}
	t.unsettled = nil // its markers are among what was flushed
	c.prepare(t, e.ends[:len(t.partitions)])
}

// prepare writes down how the transaction of t ends: from then on nothing else can happen.
func (c *core) prepare(t *transaction, ends []int64) {
	e := t.ending
	c.timers.Cancel(timerKey{timerEnd, t.id})
	if e.version >= 5 {
		t.before, t.owner = t.owner, e.by
	}
	t.ends = ends
	t.state = PrepareAbort
	if e.commit {
		t.state = PrepareCommit
	}
	if len(t.partitions) == 0 {
		c.complete(t)
		return
	}
	c.emit(t)
	e.after = c.seq
	c.mark(t)
}

func (c *core) marker(by producer, commit bool) Marker {
	return Marker{ProducerID: by.id, ProducerEpoch: by.epoch, CoordinatorEpoch: c.cfg.Epoch, Commit: commit}
}

// mark writes the markers, once it is in the log that they are to come.
func (c *core) mark(t *transaction) {
	e := t.ending
	after := e.after
	if mutant.On(mutant.MarkerBeforeState) {
		after = 0
	}
	c.fx.jobs = append(c.fx.jobs, job{id: t.id, of: e, marker: c.marker(e.by, e.commit), places: t.places(), after: after})
}

// A markedEvent says that markers were written.
type markedEvent struct {
	id  string
	of  *ending
	err error
}

func (e markedEvent) apply(c *core) {
	t := c.byID[e.id]
	if t == nil || t.ending != e.of {
		return
	}
	if e.err == nil {
		c.complete(t)
		return
	}
	// The outcome stands, so the client is told. What it does next must wait for the markers.
	c.replyAfter(e.of.after, e.of.token, ended{next: t.successor()})
	e.of.token = 0
	for _, ev := range t.waiting {
		ev.refuse(c, errConcurrentTransactions)
	}
	t.waiting = nil
	c.timers.Set(timerKey{timerMark, t.id}, c.now.Add(markPause))
}

// successor is who may begin the next transaction.
func (t *transaction) successor() producer {
	if t.next != none {
		return producer{t.next, 0}
	}
	return t.owner
}

// complete ends the transaction of t, which has a marker in all partitions.
func (c *core) complete(t *transaction) {
	e := t.ending
	if e.commit && len(t.partitions) > 0 {
		t.unsettled = &settled{by: e.by, places: t.places()}
	}
	t.state = CompleteAbort
	if e.commit {
		t.state = CompleteCommit
	}
	t.owner, t.next = t.successor(), none
	if e.after > 0 {
		t.synced = t.owner // the record before this one has told it
	}
	clear(t.partitions)
	t.ends = nil
	c.emit(t)
	if e.after == 0 {
		e.after = c.seq
	}
	c.replyAfter(e.after, e.token, ended{next: t.owner})
	if e.restored {
		c.restoring--
		c.tellSettled()
	}
	c.release(t)
}

// release lets the requests go on that came while a transaction ended.
func (c *core) release(t *transaction) {
	waiting := t.waiting
	t.ending, t.waiting = nil, nil
	for _, ev := range waiting {
		ev.apply(c)
	}
}

// attrs tells who t is.
func (t *transaction) attrs() []slog.Attr {
	return []slog.Attr{
		slog.String("transactional_id", t.id), slog.Int64("producer_id", t.owner.id), slog.Int("epoch", int(t.owner.epoch)),
	}
}

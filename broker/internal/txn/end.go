// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"log/slog"
	"math"

	"github.com/millrace/millrace/internal/debug/mutant"
)

// An ending is a commit or abort in progress.
type ending struct {
	commit  bool
	by      producer // the id and epoch in the markers
	token   token    // the EndTxn request that asked for it, or 0
	version int16    // version of that request
	after   uint64   // sequence number of the state record that holds the decision

	restored bool // the ending began before the broker's restart
}

// An endEvent is an EndTxn request. Its reply is a producerReply.
type endEvent struct {
	token   token
	version int16 // request version; since 5, each transaction has its own epoch (KIP-890)
	id      string
	by      producer
	commit  bool
	newID   int64 // a new producer id in case the epochs are used up; 0 if not allocated yet
}

// A producerReply holds an error code, or the producer that may begin the next transaction.
type producerReply struct {
	code int16
	next producer
}

func (e endEvent) apply(c *core) {
	t := c.byID[e.id]
	if t == nil {
		c.reply(nil, e.token, producerReply{code: errInvalidProducerMapping})
		return
	}
	if t.busy() {
		t.waiting = append(t.waiting, e)
		return
	}
	perTransaction := e.version >= 5
	again := perTransaction && e.by == t.previous && t.state.complete() && t.state != Empty
	switch {
	case !again && e.by.id != t.owner.id:
		c.reply(t, e.token, producerReply{code: errInvalidProducerMapping})
	case !again && e.by != t.owner:
		c.reply(t, e.token, producerReply{code: errProducerFenced})
	case t.state == Ongoing:
		c.end(t, e)
	case (again || !perTransaction) && t.state == e.outcome(): // a retry after a lost response
		c.reply(t, e.token, producerReply{next: t.owner})
	case perTransaction && !again && !e.commit: // a transaction that has written nothing
		c.end(t, e)
	default:
		c.reply(t, e.token, producerReply{code: errInvalidTxnState})
	}
}

// outcome is the state after the transaction has ended as e asks.
func (e *endEvent) outcome() State {
	if e.commit {
		return CompleteCommit
	}
	return CompleteAbort
}

// needID is the reply to an event that needs a new producer id. The caller allocates one and sends the event again.
type needID struct{}

// end begins to commit or abort the transaction of t at a client's request.
func (c *core) end(t *transaction, e endEvent) {
	if e.version >= 5 && t.owner.epoch >= lastEpoch && e.newID == 0 {
		c.reply(t, e.token, needID{})
		return
	}
	t.ending = &ending{commit: e.commit, by: t.owner, token: e.token, version: e.version}
	if e.version >= 5 {
		t.next = none
		if t.owner.epoch >= lastEpoch {
			t.next = e.newID
		}
		t.ending.by.epoch++ // fences late records of this transaction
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

// abort aborts the open transaction of t on the coordinator's initiative, and fences its owner. If the argument keep is
// set, the fenced producer may recover by calling InitProducerId with its old epoch.
func (c *core) abort(t *transaction, keep bool) {
	t.ending = &ending{by: producer{t.owner.id, t.owner.epoch}}
	if t.owner.epoch < math.MaxInt16 {
		t.ending.by.epoch++
	}
	t.previous = noProducer
	if keep {
		t.previous = t.owner
	}
	t.owner = t.ending.by
	c.prepare(t, nil)
}

// A flushedEvent reports the result of syncing a transaction's data to disk.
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
		c.replyAfter(t.lastSeq, e.of.token, producerReply{code: errCoordinatorNotAvailable}) // the client retries
		c.startTimeout(t)
		c.release(t)
		return
	}
	t.unsettled = nil // the sync has also covered the markers of the previous commit
	c.prepare(t, e.ends[:len(t.partitions)])
}

// prepare records whether the transaction of t commits or aborts. The decision is final.
func (c *core) prepare(t *transaction, ends []int64) {
	e := t.ending
	c.timers.Cancel(timerKey{timerEnd, t.id})
	if e.version >= 5 {
		t.previous, t.owner = t.owner, e.by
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

// mark schedules the writing of the markers, which starts once the decision is in the log.
func (c *core) mark(t *transaction) {
	e := t.ending
	after := e.after
	if mutant.On(mutant.MarkerBeforeState) {
		after = 0
	}
	c.fx.jobs = append(c.fx.jobs, job{id: t.id, of: e, marker: c.marker(e.by, e.commit), places: t.places(), after: after})
}

// A markedEvent reports the result of writing markers.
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
	// The markers could not be written, but the decision is final, so reply to the client. Its next request must wait
	// for the markers.
	c.replyAfter(e.of.after, e.of.token, producerReply{next: t.successor()})
	e.of.token = 0
	for _, ev := range t.waiting {
		ev.reject(c, errConcurrentTransactions)
	}
	t.waiting = nil
	c.timers.Set(timerKey{timerMark, t.id}, c.now.Add(markPause))
}

// successor returns the producer that may begin the next transaction.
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
		t.unsettled = &markedCommit{by: e.by, places: t.places()}
	}
	t.state = CompleteAbort
	if e.commit {
		t.state = CompleteCommit
	}
	t.owner, t.next = t.successor(), none
	if e.after > 0 {
		t.synced = t.owner // no sync is needed, because the Prepare record implies this owner
	}
	clear(t.partitions)
	t.ends = nil
	c.emit(t)
	if e.after == 0 {
		e.after = c.seq
	}
	c.replyAfter(e.after, e.token, producerReply{next: t.owner})
	if e.restored {
		c.restoring--
		c.notifyRecovered()
	}
	c.release(t)
}

// release resumes the requests that arrived while the transaction was ending.
func (c *core) release(t *transaction) {
	waiting := t.waiting
	t.ending, t.waiting = nil, nil
	for _, ev := range waiting {
		ev.apply(c)
	}
}

// attrs returns the log attributes that identify t.
func (t *transaction) attrs() []slog.Attr {
	return []slog.Attr{
		slog.String("transactional_id", t.id), slog.Int64("producer_id", t.owner.id), slog.Int("epoch", int(t.owner.epoch)),
	}
}

// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"time"

	"github.com/millrace/millrace/internal/debug/mutant"
)

// An initEvent is an InitProducerId request with a transactional id. Its reply is a producerReply with the new owner.
// The previous owner is fenced, and its open transaction is aborted.
type initEvent struct {
	token    token
	id       string
	timeout  time.Duration
	expected producer // the client's current id and epoch (KIP-360), or noProducer for a new client
	newID    int64    // a new producer id in case one is needed; 0 if not allocated yet
}

func (e initEvent) apply(c *core) {
	t := c.byID[e.id]
	switch {
	case t != nil && t.busy():
		t.waiting = append(t.waiting, e)
		return
	case t != nil && e.expected != noProducer && e.expected != t.owner && e.expected != t.previous:
		c.reply(t, e.token, producerReply{code: errProducerFenced})
		return
	case t != nil && t.state == Ongoing:
		c.note("transaction is aborted: its producer has restarted", t)
		t.waiting = append(t.waiting, e)
		c.abort(t, e.expected == t.owner)
		return
	case t != nil && e.expected != noProducer && e.expected == t.previous: // a retry after a lost response
		c.reply(t, e.token, producerReply{next: t.owner})
		return
	case (t == nil || t.owner.epoch >= lastEpoch) && e.newID == 0:
		c.reply(t, e.token, needID{})
		return
	}
	if t == nil {
		t = newTransaction(e.id)
		t.lastSeq = c.seq
		c.byID[e.id] = t
	}
	t.previous = noProducer
	if e.expected != noProducer {
		t.previous = e.expected
	}
	if t.owner.id == none || t.owner.epoch >= lastEpoch {
		t.owner = producer{e.newID, 0}
	} else if !mutant.On(mutant.ReuseProducerEpoch) {
		t.owner.epoch++
	}
	t.state, t.timeout, t.started, t.next = Empty, e.timeout, none, none
	c.emit(t)
	c.reply(t, e.token, producerReply{next: t.owner})
}

func (e initEvent) reject(c *core, code int16) { c.reply(nil, e.token, producerReply{code: code}) }

func (e endEvent) reject(c *core, code int16) { c.reply(nil, e.token, producerReply{code: code}) }

// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"time"

	"github.com/millrace/millrace/internal/debug/mutant"
)

// An initEvent is an InitProducerId request with a transactional id. Its reply is an ended: who may begin transactions
// from then on. Whoever could before is fenced, and its open transaction aborted.
type initEvent struct {
	token    token
	id       string
	timeout  time.Duration
	expected producer // that the client has, and wants to go on from (KIP-360); none: it begins
	fresh    int64    // a new producer id, in case that one is needed; 0: to be asked for
}

func (e initEvent) apply(c *core) {
	t := c.byID[e.id]
	switch {
	case t != nil && t.busy():
		t.waiting = append(t.waiting, e)
		return
	case t != nil && e.expected != noProducer && e.expected != t.owner && e.expected != t.before:
		c.reply(t, e.token, ended{code: errProducerFenced})
		return
	case t != nil && t.state == Ongoing:
		c.note("transaction is aborted: its producer has restarted", t)
		t.waiting = append(t.waiting, e)
		c.abort(t, e.expected == t.owner)
		return
	case t != nil && e.expected != noProducer && e.expected == t.before: // the answer was lost
		c.reply(t, e.token, ended{next: t.owner})
		return
	case (t == nil || t.owner.epoch >= lastEpoch) && e.fresh == 0:
		c.reply(t, e.token, needID{})
		return
	}
	if t == nil {
		t = newTransaction(e.id)
		t.lastSeq = c.seq
		c.byID[e.id] = t
	}
	t.before = noProducer
	if e.expected != noProducer {
		t.before = e.expected
	}
	if t.owner.id == none || t.owner.epoch >= lastEpoch {
		t.owner = producer{e.fresh, 0}
	} else if !mutant.On(mutant.ReuseProducerEpoch) {
		t.owner.epoch++
	}
	t.state, t.timeout, t.started, t.next = Empty, e.timeout, none, none
	c.emit(t)
	c.reply(t, e.token, ended{next: t.owner})
}

func (e initEvent) refuse(c *core, code int16) { c.reply(nil, e.token, ended{code: code}) }

func (e endEvent) refuse(c *core, code int16) { c.reply(nil, e.token, ended{code: code}) }

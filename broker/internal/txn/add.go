// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"slices"
	"time"
)

// An addEvent adds partitions to a transaction. Adding the first partition begins the transaction. The reply has an
// error code per partition.
type addEvent struct {
	token      token
	id         string
	by         producer
	partitions []Partition
	version    int16 // the client's transaction version; from version 2, Produce adds partitions
	verify     bool  // only check whether the partitions are part of the open transaction
}

func (e addEvent) apply(c *core) {
	t := c.byID[e.id]
	switch {
	case t != nil && t.busy():
		t.waiting = append(t.waiting, e)
	case t == nil || e.by.id != t.owner.id:
		c.reply(t, e.token, e.all(errInvalidProducerMapping))
	case e.by.epoch != t.owner.epoch:
		c.reply(t, e.token, e.all(errProducerFenced))
	case e.verify:
		codes := e.all(errNone)
		for i, p := range e.partitions {
			if t.state != Ongoing || !t.partitions[p] {
				codes[i] = errTransactionAbortable
			}
		}
		c.reply(t, e.token, codes)
	default:
		c.add(t, e)
		c.reply(t, e.token, e.all(errNone))
	}
}

func (e addEvent) reject(c *core, code int16) { c.reply(nil, e.token, e.all(code)) }

func (e *addEvent) all(code int16) []int16 { return slices.Repeat([]int16{code}, len(e.partitions)) }

func (c *core) add(t *transaction, e addEvent) {
	known := len(t.partitions)
	for _, p := range e.partitions {
		t.partitions[p] = true
	}
	if t.state == Ongoing && len(t.partitions) == known {
		return
	}
	if t.state != Ongoing {
		t.state, t.started = Ongoing, c.now.UnixMilli()
		c.startTimeout(t)
	}
	t.version = e.version
	c.emit(t)
}

// startTimeout sets the timer that aborts the open transaction of t when it times out.
func (c *core) startTimeout(t *transaction) {
	c.timers.Set(timerKey{timerEnd, t.id}, time.UnixMilli(t.started).Add(t.timeout))
}

// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/window"
)

// A closeScanner says when an operator that emits on close looks for what has closed. It
// follows maybeForwardFinalResult of Kafka Streams.
type closeScanner struct {
	env plan.Env
	// done is the time of the last look: what closed by then was sent on. NoTime before
	// the first. It is committed, so that a restart neither skips a window nor sends one
	// twice.
	done *int64
	next int64 // the wall time before which there is no look
}

// newCloseScanner takes up where the last look went. Where that is not known, though the
// store has seen a time, results were sent on in another mode, or offsets were set by
// somebody else: then what has closed by seen, the store's time, counts as sent on. grace is
// how long results wait beyond their last moment.
func newCloseScanner(env plan.Env, name string, seen, grace int64) closeScanner {
	c := closeScanner{env: env, done: env.Observed(&plan.Node{Name: plan.Emitted(name)})}
	if *c.done == plan.NoTime && seen != state.NoTime {
		*c.done = seen - grace
	}
	return c
}

// closingRows describes the rows of a store of windows, which the step needs until doneAfter past their time.
func closingRows(name string, suffix int, o Options, doneAfter int64) plan.Rows {
	rows := plan.Rows{Suffix: suffix}
	if o.Emit == window.OnClose {
		rows.Sent = plan.Emitted(name)
		if o.Retention == 0 {
			rows.DoneAfter = doneAfter
		}
	}
	return rows
}

// before gives the time that lies so long before the last look, NoTime if there was none.
func (c *closeScanner) before(length int64) int64 {
	if *c.done == plan.NoTime {
		return state.NoTime
	}
	return *c.done - length
}

// upTo returns the time up to which windows are closed, if by the grace period that is at. Those that were sent on stay so,
// also if a new version of the program has a longer one.
func (c *closeScanner) upTo(at int64) int64 {
	if c.done == nil {
		return at
	}
	return max(at, *c.done)
}

// beginScan tells whether there is a look at the time to. Only those after a record keep the interval.
func (c *closeScanner) beginScan(to int64, afterRecord bool) bool {
	if interval := c.env.EmitInterval(); interval > 0 && afterRecord {
		now := c.env.WallTime()
		if now < c.next {
			return false
		}
		c.next = now + interval
	}
	if *c.done >= to {
		return false
	}
	*c.done = to
	return true
}

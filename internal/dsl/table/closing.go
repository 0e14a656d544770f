// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/window"
)

// A closeScanner decides when an operator that emits on close scans its store for closed windows. It follows
// maybeForwardFinalResult of Kafka Streams.
type closeScanner struct {
	env plan.Env
	// done is the event time of the last scan, or NoTime before the first. Windows that closed by then have been
	// emitted. It is committed, so that a restart neither skips a window nor emits one twice.
	done *int64
	next int64 // the earliest wall-clock time of the next scan
}

// newCloseScanner resumes from the last committed scan. The argument seen is the highest time in the store, and grace
// is how long a window stays open after its end.
//
// A store may have rows although no scan was committed: results were emitted in another mode, or the offsets were set
// externally. The windows that had closed by the time seen then count as emitted.
func newCloseScanner(env plan.Env, name string, seen, grace int64) closeScanner {
	c := closeScanner{env: env, done: env.Observed(&plan.Node{Name: plan.Emitted(name)})}
	if *c.done == plan.NoTime && seen != statestore.NoTime {
		*c.done = seen - grace
	}
	return c
}

// closingRows describes the rows of a window store for a rescale. A row is obsolete once the time of the last scan is
// doneAfter ms past the row's time.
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

// before returns the time of the last scan minus length, or NoTime if there was no scan.
func (c *closeScanner) before(length int64) int64 {
	if *c.done == plan.NoTime {
		return statestore.NoTime
	}
	return *c.done - length
}

// upTo returns the time up to which windows are closed: its argument, or the time of the last scan if that is later. So
// emitted windows stay closed, even if a new version of the program has a longer grace period.
func (c *closeScanner) upTo(at int64) int64 {
	if c.done == nil {
		return at
	}
	return max(at, *c.done)
}

// beginScan reports whether the caller should scan up to the given time, and records the scan if so. The emit interval
// limits only the scans that a record triggers.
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

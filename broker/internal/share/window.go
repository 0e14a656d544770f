// SPDX-License-Identifier: Apache-2.0

package share

import (
	"slices"
	"sort"
	"time"

	"github.com/millrace/millrace/broker/internal/conf"
)

// A state is the delivery state of an in-flight record.
//
//	           fetched              accepted
//	available ---------> acquired ------------------------------------------> done
//	    ^                  |  |                                                ^
//	    +------------------+  +--> rejected, or exhausted after its last ------+
//	  released, lock expired       delivery                          dead letter written
//
// Without a dead-letter topic, a record skips rejected and exhausted.
type state int8

const (
	available state = iota
	acquired
	done
	rejected
	exhausted
)

// A status holds everything that is tracked for an in-flight record.
type status struct {
	state      state
	deliveries int16
	cohortSize int64     // the number of records in the fetch that first delivered it
	member     string    // the member that holds the lock
	until      time.Time // when the lock expires
}

func (s *status) heldBy(member string) bool { return s.state == acquired && s.member == member }

// A run is a range of records [first, end) with the same status.
type run struct {
	first, end int64
	status
}

func (r *run) len() int64 { return r.end - r.first }

// unset is the start offset of a window from which nobody has fetched yet.
const unset = -1

// A window holds the records of a partition that a group has in flight, as a list of runs. The records before the first
// run are done, and those after the last run have not been delivered. The owner must call [window.compact] after any
// change.
type window struct {
	start int64
	runs  []run // contiguous, beginning at the offset start
	dirty bool  // a change has to be stored
	tally tally // the counts since the owner last collected them
}

// A tally counts records by what happened to them.
type tally [outcomes]int64

// The indexes of a tally.
const (
	nDelivered = iota
	nAccepted
	nReleased
	nRejected
	nRenewed
	nExpired   // the lock or the share session has ended
	nExhausted // given up after the last delivery
	nDeadLettered
	nLetterLost // the dead-letter topic did not accept the record
	outcomes
)

// end returns the offset after the records in flight.
func (w *window) end() int64 {
	if len(w.runs) == 0 {
		return w.start
	}
	return w.runs[len(w.runs)-1].end
}

// index returns the index of the first run that ends after offset.
func (w *window) index(offset int64) int {
	return sort.Search(len(w.runs), func(i int) bool { return w.runs[i].end > offset })
}

// split splits a run so that a new run begins at offset, if that offset is in flight. It returns the index of the run
// that begins there.
func (w *window) split(offset int64) int {
	i := w.index(offset)
	if i == len(w.runs) || w.runs[i].first >= offset {
		return i
	}
	w.runs = slices.Insert(w.runs, i, w.runs[i])
	w.runs[i].end, w.runs[i+1].first = offset, offset
	return i + 1
}

// each calls fn for the in-flight runs in [first, end), splitting runs at both bounds.
func (w *window) each(first, end int64, fn func(*run)) {
	from := w.split(first)
	for i, to := from, w.split(end); i < to; i++ {
		fn(&w.runs[i])
	}
}

// extend puts all records before the offset end in flight.
func (w *window) extend(end int64) {
	if first := w.end(); first < end {
		w.runs = append(w.runs, run{first: first, end: end})
	}
}

// compact merges adjacent runs with equal status, and moves the start past the records that are done.
func (w *window) compact() {
	kept := w.runs[:0]
	for _, r := range w.runs {
		switch n := len(kept); {
		case n == 0 && r.state == done:
			w.start = r.end
		case n > 0 && kept[n-1].status == r.status:
			kept[n-1].end = r.end
		default:
			kept = append(kept, r)
		}
	}
	clear(w.runs[len(kept):])
	w.runs = kept
}

// dropBefore forgets the records before the log start offset.
func (w *window) dropBefore(logStart int64) {
	if logStart > w.start {
		i := w.split(logStart)
		w.start, w.runs, w.dirty = logStart, slices.Delete(w.runs, 0, i), true
	}
}

// dropFrom forgets the records from logEnd on. The log has lost them, and new records will reuse their offsets.
func (w *window) dropFrom(logEnd int64) {
	if logEnd < w.end() {
		i := w.split(logEnd)
		w.start, w.runs, w.dirty = min(w.start, logEnd), w.runs[:i], true
	}
}

func (w *window) finish(r *run) { r.status, w.dirty = status{state: done}, true }

// giveUp ends the delivery of r for good. The argument why is the resulting state: rejected or exhausted.
func (w *window) giveUp(r *run, why state, cfg *conf.Share) {
	r.status, w.dirty = status{state: why, deliveries: r.deliveries}, true
	if cfg.DeadLetterTopic == "" {
		w.finish(r)
	}
}

// release ends the lock of r.
func (w *window) release(r *run, cfg *conf.Share) {
	r.status, w.dirty = status{deliveries: r.deliveries, cohortSize: r.cohortSize}, true
	if r.deliveries >= cfg.DeliveryLimit {
		w.tally[nExhausted] += r.len()
		w.giveUp(r, exhausted, cfg)
	}
}

// expire releases the locked records that satisfy the predicate.
func (w *window) expire(cfg *conf.Share, ended func(*run) bool) {
	for i := range w.runs {
		if r := &w.runs[i]; r.state == acquired && ended(r) {
			w.tally[nExpired] += r.len()
			w.release(r, cfg)
		}
	}
}

// deadline returns when the first lock ends, or the zero time.
func (w *window) deadline() (first time.Time) {
	for i := range w.runs {
		if r := &w.runs[i]; r.state == acquired && (first.IsZero() || r.until.Before(first)) {
			first = r.until
		}
	}
	return first
}

// count returns how many records in flight are in a state.
func (w *window) count(s state) (n int64) {
	for i := range w.runs {
		if w.runs[i].state == s {
			n += w.runs[i].len()
		}
	}
	return n
}

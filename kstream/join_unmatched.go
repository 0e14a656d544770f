// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"math"
	"slices"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// An unmatched holds the records of a left or outer join that have no match yet, in one task. A record is open while it
// can still find a match. After that it is closed, or due, and a scan emits it. The order and timing of the scans are
// those of KStreamKStreamJoin.emitNonJoinedOuterRecords in Kafka Streams.
type unmatched[K, L, R any] struct {
	env     plan.Env
	within  windowspec.Join
	store   *statestore.KeyValueStore[waitKey[K], waiting[L, R]]
	cursors []unmatchedCursor[K, L, R] // one in a left join; otherwise the right side's and the left side's
	// oldest is the time of the oldest waiting record as of the last scan, or NoTime. It is committed with the task's
	// state, because it decides when the next scan happens.
	oldest *int64
	// No waiting record is later than newest. If isNewest is true, one has exactly that time.
	newest   int64
	isNewest bool
	// nextScan is the earliest wall-clock time of the next scan.
	nextScan int64
	alone    pair[L, R] // a buffer for the record that is being emitted
}

func newUnmatched[K, L, R any](env plan.Env, n *plan.Node, store string, kind joinKind, within windowspec.Join) *unmatched[K, L, R] {
	u := &unmatched[K, L, R]{
		env: env, within: within, store: statestore.Typed[*statestore.KeyValueStore[waitKey[K], waiting[L, R]]](env.Store(store)), newest: math.MaxInt64,
		oldest: env.Observed(&plan.Node{Name: store + " oldest"}), // no operator name contains a space
	}
	u.store.ExpectChurn()
	start := waitKey[K]{bare: true}
	u.cursors = []unmatchedCursor[K, L, R]{{store: u.store, from: start}}
	if kind != leftJoin {
		u.cursors = []unmatchedCursor[K, L, R]{{store: u.store, from: start, left: opt.Some(false)}, {store: u.store, from: start, left: opt.Some(true)}}
	}
	return u
}

// add stores the value of a record that has no match.
func (u *unmatched[K, L, R]) add(key K, at int64, v *pair[L, R]) error {
	c, err := u.store.Cell(waitKey[K]{at: at, left: v.left.OK, key: key})
	if err != nil {
		return err
	}
	w := c.Value
	if v.left.OK {
		w.left = append(slices.Clip(w.left), v.left.Value) // a value in a store must not be modified
	} else {
		w.right = append(slices.Clip(w.right), v.right.Value)
	}
	u.store.Set(c, w, at)
	for i := range u.cursors {
		u.cursors[i].added(at, v.left.OK)
	}
	if at >= u.newest {
		u.newest, u.isNewest = at, true
	}
	if *u.oldest == plan.NoTime || at < *u.oldest {
		*u.oldest = at
	}
	return nil
}

// remove deletes one side's values for a key and time, because they have found a match.
func (u *unmatched[K, L, R]) remove(key K, at int64, left bool) error {
	own := &u.cursors[0]
	if left {
		own = &u.cursors[len(u.cursors)-1]
	}
	if at < own.begin() {
		return nil
	}
	for i := range u.cursors {
		u.cursors[i].removed(at)
	}
	u.isNewest = u.isNewest && at != u.newest
	return u.store.DeleteIfAny(waitKey[K]{at: at, left: left, key: key}, at)
}

// due calls emit for the records that are closed at the given observed time, ordered by time, then by side (right
// first), then by key. It scans only if u.oldest + after + grace < observed.
func (u *unmatched[K, L, R]) due(observed, after int64, p *plan.Portions, emit emitter[K, L, R]) error {
	if *u.oldest == plan.NoTime || *u.oldest+after+u.within.GraceMs() >= observed || !u.mayScan() {
		return nil
	}
	last, err := u.sendClosed(observed, p, emit)
	switch {
	case err != nil:
		return err
	case p != nil && p.Stopped:
		return u.endScanEarly(observed, last)
	}
	return u.endScan(u.cursors, last)
}

// nextDue returns a time before which no row is due.
func (u *unmatched[K, L, R]) nextDue() int64 {
	next := int64(math.MaxInt64)
	for i := range u.cursors {
		l := &u.cursors[i]
		next = min(next, plan.After(l.begin(), u.waitOf(l.takes(true))+1))
	}
	return next
}

type emitter[K, L, R any] = func(key K, p *pair[L, R], at int64) error

// sendClosed emits one chunk of the due rows, or all of them if p is nil. It returns the time of the last one, or
// NoTime.
func (u *unmatched[K, L, R]) sendClosed(observed int64, p *plan.Portions, emit emitter[K, L, R]) (int64, error) {
	for last := plan.NoTime; ; {
		l, err := u.firstClosed(observed)
		if err != nil || l == nil {
			return last, err
		}
		k, w := l.rows[0].waitKey, l.rows[0].waiting
		for _, v := range w.left {
			u.alone = pair[L, R]{left: opt.Some(v)}
			if err := emit(k.key, &u.alone, k.at); err != nil {
				return last, err
			}
		}
		for _, v := range w.right {
			u.alone = pair[L, R]{right: opt.Some(v)}
			if err := emit(k.key, &u.alone, k.at); err != nil {
				return last, err
			}
		}
		if err := u.store.Delete(k, k.at); err != nil {
			return last, err
		}
		l.pass()
		last, u.isNewest = k.at, u.isNewest && k.at != u.newest
		if p.EndsAfter(1) {
			return last, nil
		}
	}
}

// endScanEarly is endScan for a scan that has stopped after a chunk, with due rows left. It sets u.oldest now, because
// the current record will be in the store when the scan resumes, and must not affect u.oldest.
func (u *unmatched[K, L, R]) endScanEarly(observed, last int64) error {
	open := make([]unmatchedCursor[K, L, R], len(u.cursors))
	for i := range open {
		l := &u.cursors[i]
		open[i] = unmatchedCursor[K, L, R]{store: u.store, left: l.left, from: waitKey[K]{at: max(0, observed-u.waitOf(l.takes(true))), bare: true}}
		if err := open[i].seek(); err != nil {
			return err
		}
	}
	if err := u.findNewest(last); err != nil {
		return err
	}
	if u.isNewest {
		last = max(last, u.newest)
	}
	return u.endScan(open, last)
}

// firstClosed moves each cursor to its first row, and returns the cursor whose row is due first, or nil.
func (u *unmatched[K, L, R]) firstClosed(observed int64) (first *unmatchedCursor[K, L, R], _ error) {
	for i := range u.cursors {
		l := &u.cursors[i]
		if err := l.seek(); err != nil {
			return nil, err
		}
		if len(l.rows) > 0 && !u.open(l.rows[0].waitKey, observed) && (first == nil || l.begin() < first.begin()) {
			first = l
		}
	}
	return first, nil
}

// endScan sets u.oldest to the time at which a scan of Kafka Streams would stop. Such a scan stops one value after it
// has seen an open value of each side, or else at the last value in the store. The argument last is the time of the
// last row that this scan has emitted.
func (u *unmatched[K, L, R]) endScan(lines []unmatchedCursor[K, L, R], last int64) error {
	var later *unmatchedCursor[K, L, R]
	open := 0
	for i := range lines {
		if l := &lines[i]; len(l.rows) > 0 {
			if open++; later == nil || l.begin() >= later.begin() {
				later = l
			}
		}
	}
	var err error
	switch open {
	case 1:
		err = u.findNewest(later.begin())
		last = max(last, u.newest)
	case 2:
		last, err = later.secondTime()
	}
	if err == nil {
		*u.oldest = last
	}
	return err
}

// findNewest sets u.newest to the time of the last row in the store, unless that row is older than the given time.
func (u *unmatched[K, L, R]) findNewest(from int64) error {
	if u.isNewest {
		return nil
	}
	end := waitKey[K]{at: u.newest + 1, bare: true} // unsigned in the encoding, so it does not wrap
	sc := u.store.First(1, opt.Some(waitKey[K]{at: from, bare: true}), opt.Some(end), statestore.Backward)
	defer sc.Close()
	if sc.Next() {
		u.newest, u.isNewest = sc.Key().at, true
	}
	return sc.Err()
}

// open reports whether a record may still find a match.
func (u *unmatched[K, L, R]) open(k waitKey[K], observed int64) bool {
	return k.at+u.waitOf(k.left) >= observed
}

// waitOf returns how long the records of a side stay open, in ms.
func (u *unmatched[K, L, R]) waitOf(left bool) int64 {
	if left {
		return u.within.AfterMs() + u.within.GraceMs()
	}
	return u.within.BeforeMs() + u.within.GraceMs()
}

// mayScan enforces the wall-clock interval between scans.
func (u *unmatched[K, L, R]) mayScan() bool {
	interval := u.env.EmitInterval()
	if interval == 0 {
		return true
	}
	now := u.env.WallTime()
	if now < u.nextScan {
		return false
	}
	u.nextScan = now + interval
	return true
}

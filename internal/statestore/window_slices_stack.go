// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// A sliceStack merges the slices of one key into consecutive windows, up to the window that starts at until. It is a
// queue of two stacks, so a result costs a few merges however many slices it has. The back is a single aggregate, of
// the slices that count for all remaining windows. The front has an aggregate for each window at which slices leave.
// After until, the owner reads the slices again, which moves them from the back to the front.
//
// The merge ignores order, so a late slice can enter anywhere. To save memory, the front may have gaps after its next
// few windows. The owner fills each gap when it reaches it, from the few slices that leave there.
type sliceStack struct {
	*slicing
	until   int64
	exact   int64      // the front has no gap up to this window
	reach   int64      // the last window of any slice that has entered
	parts   []partial  // the result, the back, and the front by descending last
	merged  slab.Slice // the values of parts
	pending []slice    // the slices that enter by until, ordered by their first window
	failure error      // why the last merge that panicked did so
	bytes   int64      // as last counted by a [stackCache]
	// withoutOwn says that the owner adds the own row of each sliding window itself, when it reaches that window.
	withoutOwn bool
}

// The indexes in sliceStack.parts.
const (
	resultPart = iota
	backPart
	frontParts
)

// A partial describes a merge of slices. In the front, they are those that count for the window at last.
type partial struct {
	last, timestamp int64
	state           partialState
}

// A partialState says whether a merge has a value. Of two states, the higher one is that of their merge.
type partialState uint8

const (
	partialEmpty partialState = iota
	partialValue
	partialFailed
	partialWithdrawn
)

// A sliceReader returns the value of a slice, which is valid until the next call.
type sliceReader = func(slice) (v slab.Ref, timestamp int64, ok bool, err error)

// A windowTaker receives the result of a window, or the failure of one of its merges.
type windowTaker = func(start int64, v slab.Ref, timestamp int64, failed error) error

func newSliceStack(c *slicing) *sliceStack {
	return &sliceStack{slicing: c, until: NoTime, parts: make([]partial, frontParts), merged: c.values.slab.Make(frontParts)}
}

// reset empties the stack. The caller then passes each slice to begun, best the latest first, and calls loaded.
func (st *sliceStack) reset(until int64) {
	st.until, st.exact, st.reach, st.pending = until, until, NoTime, st.pending[:0]
	st.merged.Delete(frontParts, len(st.parts))
	st.parts = st.parts[:frontParts]
	clear(st.parts)
}

// begun reports whether r has a window before from. Then the caller must add it. Otherwise each will read it.
func (st *sliceStack) begun(r slice, from int64) bool {
	first := st.first(r)
	if first >= from && first <= st.until {
		st.pending = append(st.pending, r)
	}
	return first < from
}

func (st *sliceStack) loaded() { slices.SortFunc(st.pending, st.compare) }

// compare orders pending. Of slices that enter together, the latest is first: add then merges each only once.
func (st *sliceStack) compare(a, b slice) int {
	return cmp.Or(cmp.Compare(st.first(a), st.first(b)), cmp.Compare(b.last, a.last), cmp.Compare(a.seq, b.seq))
}

// expect announces a slice that was created after the stack was loaded.
func (st *sliceStack) expect(r slice) {
	if st.first(r) > st.until {
		return
	}
	if i, found := slices.BinarySearchFunc(st.pending, r, st.compare); !found {
		st.pending = slices.Insert(st.pending, i, r)
	}
}

// add lets a slice enter.
func (st *sliceStack) add(r slice, v slab.Ref, timestamp int64) {
	p := partial{timestamp: timestamp, state: partialValue}
	if r.seq&Withdrawn != 0 {
		p.state = partialWithdrawn
	}
	if st.reach = max(st.reach, r.last); r.last >= st.until {
		st.join(backPart, p, v)
		return
	}
	i := len(st.parts)
	for ; i > frontParts && st.parts[i-1].last <= r.last; i-- {
		st.join(i-1, p, v)
	}
	if r.last > st.exact || i < len(st.parts) && st.parts[i].last == r.last {
		return
	}
	st.parts = slices.Insert(st.parts, i, partial{last: r.last})
	st.merged.Insert(i)
	if i > frontParts {
		st.join(i, st.parts[i-1], st.merged.At(i-1))
	}
	st.join(i, p, v)
}

// join merges p, with the value v, into the i-th part.
func (st *sliceStack) join(i int, p partial, v slab.Ref) {
	into := &st.parts[i]
	was := into.state
	into.state, into.timestamp = max(was, p.state), max(into.timestamp, p.timestamp)
	switch {
	case into.state != partialValue || p.state == partialEmpty:
	case was == partialEmpty:
		st.values.slab.Copy(st.merged.At(i), v)
	case !st.tryMerge(st.merged.At(i), v):
		into.state = partialFailed
	}
}

// tryMerge returns false if the merge panics, as for a sum that overflows. That fails only the windows that need it.
func (st *sliceStack) tryMerge(into, other slab.Ref) (ok bool) {
	defer func() {
		if v := recover(); v != nil {
			st.failure = fmt.Errorf("merge the slices of a window: %v", v)
		}
	}()
	st.mergeInto(into, other)
	return true
}

// next returns the start of the first window from a time on that may have a result, or math.MaxInt64.
func (st *sliceStack) next(from int64) int64 {
	start := int64(math.MaxInt64)
	if st.sliding {
		if i := slices.IndexFunc(st.pending, func(r slice) bool { return r.seq == 0 }); i >= 0 {
			start = st.pending[i].last
		}
		return start
	}
	if from <= st.reach {
		start = (from + st.advance - 1) / st.advance * st.advance
	}
	if len(st.pending) > 0 {
		start = min(start, max(from, st.first(st.pending[0])))
	}
	return start
}

// each passes the windows that start in [from, to] to take. from is after the windows of earlier calls, and to is at
// most exact.
func (st *sliceStack) each(from, to int64, read sliceReader, take windowTaker) error {
	for start := st.next(from); start <= to; start = st.next(start + 1) {
		st.leave(start)
		if err := st.enter(start, read); err != nil {
			return err
		}
		if err := st.result(start, take); err != nil {
			return err
		}
	}
	return nil
}

// result passes the window that enter has merged to take, if it has a result.
func (st *sliceStack) result(start int64, take windowTaker) error {
	switch p, v := st.parts[resultPart], st.merged.At(resultPart); p.state {
	case partialValue:
		return take(start, v, p.timestamp, nil)
	case partialFailed:
		return take(start, v, p.timestamp, st.failure)
	default:
		return nil
	}
}

// leave drops the slices that do not count for the window at start.
func (st *sliceStack) leave(start int64) {
	n := len(st.parts)
	for n > frontParts && st.parts[n-1].last < start {
		n--
	}
	st.merged.Delete(n, len(st.parts))
	st.parts = st.parts[:n]
}

// openGap prepares the gap that the window at from lies in. The caller then adds the slices that have begun and whose
// last window is in [from, to].
func (st *sliceStack) openGap(from int64) (to int64) {
	st.leave(from)
	if st.exact = st.until; len(st.parts) > frontParts {
		st.exact = st.parts[len(st.parts)-1].last
	}
	return st.exact - 1
}

// enter adds the slices that begin with the window at start, and merges that window's result.
func (st *sliceStack) enter(start int64, read sliceReader) error {
	st.parts[resultPart] = partial{}
	aligned := start%st.advance == 0 // otherwise the window was written with another advance, and has just its own row
	for ; len(st.pending) > 0 && st.first(st.pending[0]) <= start; st.pending = st.pending[1:] {
		switch v, timestamp, ok, err := read(st.pending[0]); {
		case err != nil:
			return err
		case !ok || st.pending[0].last < start: // a rescale may have omitted all sliding windows of a slice
		case aligned:
			st.add(st.pending[0], v, timestamp)
		default:
			st.join(resultPart, partial{timestamp: timestamp, state: partialValue}, v)
		}
	}
	if aligned {
		st.join(resultPart, st.parts[backPart], st.merged.At(backPart))
		if top := len(st.parts) - 1; top >= frontParts {
			st.join(resultPart, st.parts[top], st.merged.At(top))
		}
	}
	return nil
}

// thin keeps the next n aggregates of the front, and up to n evenly spaced ones of the rest.
func (st *sliceStack) thin(n int) {
	near, to := len(st.parts)-n, frontParts
	st.exact = min(st.exact, st.parts[near].last)
	if st.parts[frontParts].last >= st.until { // trim has lowered until, so a gap could mix slices of front and back
		st.until = st.exact
	}
	for i, step := frontParts, (near-frontParts+n-1)/n; i < len(st.parts); i++ {
		if i >= near || (near-i)%step == 0 {
			st.parts[to] = st.parts[i]
			st.values.slab.Copy(st.merged.At(to), st.merged.At(i))
			to++
		}
	}
	st.merged.Delete(to, len(st.parts))
	st.parts = st.parts[:to]
}

// trim frees memory: it leaves the front and pending about depth elements each.
func (st *sliceStack) trim(depth int) {
	if len(st.parts)-frontParts > depth {
		st.thin(depth / 2)
	}
	if len(st.pending) > depth {
		st.exact = min(st.exact, st.first(st.pending[depth-1]))
		st.until = st.exact
	}
	for n := len(st.pending); n > 0 && st.first(st.pending[n-1]) > st.until; n-- {
		st.pending = st.pending[:n-1]
	}
	if cap(st.parts) > 2*(frontParts+depth) {
		st.parts, st.merged = slices.Clone(st.parts), st.merged.Clone(0)
	}
	if cap(st.pending) > 2*max(depth, len(st.pending)) {
		st.pending = slices.Clone(st.pending)
	}
}

// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// In a store of slices, a row holds the aggregate of the records that count for the same consecutive hopping windows.
// The row has the start of the last of these windows, so it expires with that window. Its seq is the number of the
// earlier ones. A window's result is the merge of all rows that count for it. This has two consequences:
//
//   - The row of a single window is a slice with seq 0, so a store with a row per window needs no migration.
//   - A record that is late for some windows gets a slice without them. So a slice never changes once its first window
//     has closed, and a closed window keeps its result.

// Withdrawn marks the seq of a row whose windows have no result, whatever other rows count for them. A rescale writes
// such rows.
const Withdrawn = 1 << 31

// A slice identifies a row among those of its key.
type slice struct {
	last int64
	seq  uint32
}

// A slicing is the layout and the merge of a store's slices. It is safe for concurrent use.
type slicing struct {
	size, advance int64
	sliding       bool // see window_slices_sliding.go
	merge         func(now, a, b any) bool
	values        *Codec
}

// mergeInto merges v into the value of into.
func (c *slicing) mergeInto(into, v slab.Ref) {
	p := c.values.slab.Pointer(into)
	c.merge(p, p, c.values.slab.Pointer(v))
}

// first returns the start of the first window that r counts for.
func (c *slicing) first(r slice) int64 { return r.last - int64(r.seq&^Withdrawn)*c.advance }

// lastFor returns the latest start of a row that may count for the window at start.
func (c *slicing) lastFor(start int64) int64 { return min(start, math.MaxInt64-c.size) + c.size - 1 }

// firstFor returns the earliest start of a window that a row at last may count for.
func (c *slicing) firstFor(last int64) int64 { return last - c.size + 1 }

// maxStackDepth limits the windows that one reading of a key's rows serves.
const maxStackDepth = 1 << 16

// ahead returns for how many ms of window starts the rows of a key are read at once. With half a window, records that
// are less late than that all go to the back of a [sliceStack].
func (c *slicing) ahead() int64 {
	if c.sliding { // few of the starts have a window
		return c.size / 2
	}
	return min(c.size/2/c.advance, maxStackDepth) * c.advance
}

var errSliced = errors.New("state: a store of slices has no row per window")

// sliceOf returns the slice of the windows that start from first to last.
func (s *WindowCore) sliceOf(first, last int64) slice {
	if first == last {
		return slice{last: last}
	}
	return slice{last, uint32((last - first) / s.slicing.advance)}
}

// awaitSlice is [WindowStore.Await].
func (s *WindowCore) awaitSlice(key []byte, err error, first, last int64) error {
	if st := s.stacks.byKey[string(key)]; st != nil && err == nil && !st.sliding {
		st.expect(s.sliceOf(first, last))
	}
	return s.await(key, err, first)
}

// Sliced reports whether the rows are slices. Then a changelog record does not have the results that it changes.
func (s *WindowCore) Sliced() bool { return s.slicing != nil }

// WindowsAt returns the encoded key of the slice at a place, and the starts of its first and last window.
func (s *WindowCore) WindowsAt(place []byte) (key []byte, first, last int64, err error) {
	if key, last, _, err = s.Split(place); err != nil {
		return nil, 0, 0, err
	}
	return key, s.slicing.first(slice{last, binary.BigEndian.Uint32(place[len(place)-4:])}), last, nil
}

// loadStack fills st with the rows of a key, for the windows from a start on.
func (s *WindowCore) loadStack(st *sliceStack, key []byte, from int64) error {
	st.reset(from + s.slicing.ahead())
	defer st.loaded()
	return s.addSlices(st, key, from, s.slicing.lastFor(st.until), func(r slice) bool { return st.begun(r, from) })
}

// fillGap makes the stack of a key exact for the window at from, and maybe for later ones.
func (s *WindowCore) fillGap(st *sliceStack, key []byte, from int64) error {
	entered := from
	if len(st.pending) > 0 {
		entered = min(from, st.first(st.pending[0]))
	}
	return s.addSlices(st, key, from, st.openGap(from), func(r slice) bool { return st.first(r) < entered })
}

// addSlices adds the wanted slices of a key whose last window is in [from, to].
func (s *WindowCore) addSlices(st *sliceStack, key []byte, from, to int64, wanted func(slice) bool) error {
	return s.walk(key, from, to, Backward, func(r slice, v slab.Ref, timestamp int64) bool {
		if (r.seq != 0 || !st.withoutOwn) && wanted(r) {
			st.add(r, v, timestamp)
		}
		return true
	})
}

// readerOf returns the lookup of a key's slices.
func (s *WindowCore) readerOf(key []byte) sliceReader {
	return func(r slice) (slab.Ref, int64, bool, error) { return s.read(key, r) }
}

// eachWindow is [WindowStore.EachWindow].
func (s *WindowCore) eachWindow(fn releaser) error {
	rows := s.scan(bounds{}, math.MinInt64, math.MaxInt64, Forward)
	if s.slicing == nil {
		return s.releaseScanned(rows, math.MaxInt64, fn)
	}
	type result struct {
		waitingRow
		value     slab.Ref
		timestamp int64
	}
	var all []result
	st, next := newSliceStack(s.slicing), map[string]int64{}
	err := s.releaseScanned(rows, math.MaxInt64, func(key []byte, last, _ int64, _ slab.Ref, _ int64) error {
		key = slices.Clone(key)
		for from := max(next[string(key)], s.slicing.firstFor(last), s.clock.floor+1); from <= last; from = st.until + 1 {
			if err := s.loadStack(st, key, from); err != nil {
				return err
			}
			next[string(key)] = st.until + 1
			if err := st.each(from, st.until, s.readerOf(key), func(start int64, v slab.Ref, timestamp int64, failed error) error {
				all = append(all, result{waitingRow{start, key}, s.values.slab.New(), timestamp})
				s.values.slab.Copy(all[len(all)-1].value, v)
				return failed
			}); err != nil {
				return err
			}
		}
		return nil
	})
	slices.SortFunc(all, func(a, b result) int { return compareAsScanned(a.waitingRow, b.waitingRow, s.rows.Segment) })
	for i := 0; err == nil && i < len(all); i++ {
		err = fn(all[i].key, all[i].time, 0, all[i].value, all[i].timestamp)
	}
	return err
}

// endOfSegment returns the last time in the segment of t.
func (s *WindowCore) endOfSegment(t int64) int64 {
	return (keyenc.SegmentOf(t, s.rows.Segment)+1)*s.rows.Segment - 1
}

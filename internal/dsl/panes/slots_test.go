// SPDX-License-Identifier: Apache-2.0

package panes_test

import (
	"testing"

	"github.com/millrace/millrace/internal/dsl/panes"
	"github.com/millrace/millrace/opt"
)

// move has the windows of some keys move by one pane, and returns the reads per window of the second half of the way.
func (b *bracketing) move(window merging, keys string, size int64) float64 {
	const steps = 1000
	reads := 0
	for first := range int64(2 * steps) {
		if first == steps {
			reads = 0
		}
		w := panes.Span{First: first, Last: first + size - 1, Whole: true}
		for _, k := range []byte(keys) {
			_, _ = window(b, []byte{k}, w, func(n int64) (panes.Part[string], error) { reads++; return pane(n) })
		}
	}
	return float64(reads) / float64(steps*len(keys))
}

func TestAWindowThatMovesByOnePaneReadsOnlyItsEnds(t *testing.T) {
	for _, size := range []int64{10, 16, 17, 100} {
		each, blocks := newBracketing(1<<30, nil).move((*bracketing).Each, "ab", size), newBracketing(1<<30, nil).move((*bracketing).Window, "ab", size)
		if each != 1 || blocks > 2 {
			t.Errorf("a window of %d panes takes %v reads, and %v with blocks", size, each, blocks)
		}
	}
}

func TestALongWindowWithoutPointersMergesLittleMoreThanAShortOne(t *testing.T) {
	for _, size := range []int64{100, 1000, 10_000} {
		const windows = 4096
		merged := 0
		m := &panes.Merger[int]{Join: func(parts []int) int { merged += len(parts); return 0 }}
		c := panes.NewCache(m, func(int64) bool { return true }, nil)
		for first := range int64(1 + windows) {
			if first == 1 {
				merged = 0
			}
			_, _ = c.Window(nil, panes.Span{First: first, Last: first + size - 1}, func(int64) (panes.Part[int], error) {
				return panes.Part[int]{Value: opt.Some(1)}, nil
			})
		}
		if merged > 16*windows {
			t.Errorf("a window of %d panes merges %d parts", size, merged/windows)
		}
	}
}

func TestSinglePanesGetAnEighthOfTheMemoryAndGoToTheKeysInUse(t *testing.T) {
	const limit = 48 << 10
	c := newBracketing(limit, nil)
	if reads := c.move((*bracketing).Each, "abcdefghijklmnop", 10); reads < 4 || reads > 8 || c.reserved > limit/8 {
		t.Errorf("too many keys take %v reads per window, and %d bytes", reads, c.reserved)
	}
	if reads := c.move((*bracketing).Each, "xy", 10); reads != 1 {
		t.Errorf("new keys take %v reads per window", reads)
	}
}

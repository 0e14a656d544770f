// SPDX-License-Identifier: Apache-2.0

package windowspec

import (
	"testing"
	"time"
)

// eachHopping calls test for small windows of many shapes.
func eachHopping(test func(s Time)) {
	for size := time.Duration(1); size <= 7; size++ {
		for advance := time.Duration(1); advance <= size; advance++ {
			test(Hopping(size*time.Millisecond, advance*time.Millisecond).Grace(3 * time.Millisecond))
		}
	}
}

func TestASliceHoldsExactlyTheTimesWithTheSameWindows(t *testing.T) {
	eachHopping(func(s Time) {
		for at := range int64(30) {
			start, end := s.Slice(at)
			first, last := s.Starts(at)
			for other := range int64(50) {
				otherFirst, otherLast := s.Starts(other)
				if same := first == otherFirst && last == otherLast; same != (start <= other && other < end) {
					t.Fatalf("%+v: Slice(%d) = %d, %d; %d has the same windows: %v", s, at, start, end, other, same)
				}
			}
		}
	})
}

func TestNextCloseIsTheFirstEndOfAGracePeriod(t *testing.T) {
	eachHopping(func(s Time) {
		for at := range int64(30) {
			want := s.SizeMs() + s.GraceMs()
			for want <= at {
				want += s.AdvanceMs()
			}
			if got := s.NextClose(at); got != want {
				t.Fatalf("%+v: NextClose(%d) = %d, want %d", s, at, got, want)
			}
		}
	})
}

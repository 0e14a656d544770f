// SPDX-License-Identifier: Apache-2.0

package table

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/window"
)

func TestRememberedStartsAreThoseOfTheSpec(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for size := time.Millisecond; size <= 12*time.Millisecond; size += time.Millisecond {
		for advance := time.Millisecond; advance <= size; advance += time.Millisecond {
			s := windowStarts{spec: windowspec.Time(window.Hopping(size, advance))}
			for _, from := range []int64{0, 1_700_000_000_000, math.MaxInt64 - 29} {
				for range 500 {
					at := from + rnd.Int64N(30)
					wantFirst, wantLast := s.spec.Starts(at)
					if first, last := s.of(at); first != wantFirst || last != wantLast {
						t.Fatalf("%v every %v at %d: %d to %d, want %d to %d", size, advance, at, first, last, wantFirst, wantLast)
					}
				}
			}
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package panes_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/panes"
	"github.com/millrace/millrace/opt"
)

// bracketing is a cache whose results show how their panes were grouped.
type bracketing struct {
	*panes.Cache[string]
	reserved int64
}

func newBracketing(limit int64) *bracketing {
	b := &bracketing{}
	m := &panes.Merger[string]{Join: func(parts []string) string { return "(" + strings.Join(parts, "") + ")" }}
	b.Cache = panes.NewCache(m, func(bytes int64) bool { b.reserved = bytes; return bytes <= limit }, func(s string) int { return len(s) })
	return b
}

// pane has its number as its value. Some runs of them have none.
func pane(number int64) (panes.Part[string], error) {
	p := panes.Part[string]{Start: number, Timestamp: number * 7919 % 1009}
	if number%100 < 80 {
		p.Value = opt.Some(fmt.Sprint(number, " "))
	}
	return p, nil
}

func TestAWindowIsTheSameWhateverIsCached(t *testing.T) {
	rnd, failure := rand.New(rand.NewPCG(1, 2)), errors.New("bad block")
	unbracket := strings.NewReplacer("(", "", ")", "")
	for _, limit := range []int64{0, 20 << 10, 1 << 30} {
		c, firsts := newBracketing(limit), [3]int64{}
		for range 600 {
			k := rnd.IntN(len(firsts))
			firsts[k] += rnd.Int64N(2 << rnd.IntN(8))
			key, first, last := []byte{byte(k)}, firsts[k], firsts[k]+rnd.Int64N(2<<rnd.IntN(10))
			broken := max(first, last-rnd.Int64N(20))
			_, err := c.Window(key, first, last, func(n int64) (panes.Part[string], error) {
				if n >= broken {
					return panes.Part[string]{}, failure
				}
				return pane(n)
			})
			if !errors.Is(err, failure) {
				t.Fatalf("panes %d to %d: error %v, but the last one can't be read", first, last, err)
			}
			got, _ := c.Window(key, first, last, pane)
			if fresh, _ := newBracketing(0).Window(key, first, last, pane); got != fresh {
				t.Fatalf("panes %d to %d are %v, and in a new cache %v", first, last, got, fresh)
			}
			want := panes.Part[string]{Start: first}
			for n := first; n <= last; n++ {
				p, _ := pane(n)
				want.Value = opt.V[string]{Value: want.Value.Value + p.Value.Value, OK: want.Value.OK || p.Value.OK}
				want.Timestamp = max(want.Timestamp, p.Timestamp)
			}
			if got.Value.Value = unbracket.Replace(got.Value.Value); got != want || c.reserved > limit {
				t.Fatalf("panes %d to %d are %v, want %v; %d of %d bytes", first, last, got, want, c.reserved, limit)
			}
		}
		for k := range firsts {
			c.Forget([]byte{byte(k)})
		}
		if c.reserved != 0 {
			t.Errorf("%d bytes are reserved without keys", c.reserved)
		}
	}
}

func TestMemoryFollowsTheWindowAndItsValues(t *testing.T) {
	c, text := newBracketing(1<<30), strings.Repeat("x", 100)
	for first := range int64(2000) {
		_, _ = c.Window(nil, first, first+49, func(int64) (panes.Part[string], error) { return panes.Part[string]{Value: opt.Some(text)}, nil })
		if c.reserved < 4000 || c.reserved > 6000 {
			t.Fatalf("%d bytes are reserved for window %d, which has 5000", c.reserved, first)
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package panes_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/dsl/panes"
	"github.com/millrace/millrace/opt"
)

// bracketing is a cache whose results show how their panes were grouped.
type bracketing struct {
	*panes.Cache[string]
	reserved int64
}

func length(s string) int { return len(s) }

// newBracketing returns a cache. Without weigh it keeps single panes, as for values without pointers.
func newBracketing(limit int64, weigh func(string) int) *bracketing {
	b := &bracketing{}
	m := &panes.Merger[string]{Join: func(parts []string) string { return "(" + strings.Join(parts, "") + ")" }}
	b.Cache = panes.NewCache(m, func(bytes int64) bool { b.reserved = bytes; return bytes <= limit }, weigh)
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

// A merging is one of the two ways to a window.
type merging func(c *bracketing, key []byte, w panes.Span, read panes.Reader[string]) (panes.Part[string], error)

func TestAWindowIsTheSameWhateverIsCached(t *testing.T) {
	t.Run("of blocks", func(t *testing.T) { compareWindows(t, (*bracketing).Window, length) })
	t.Run("of both", func(t *testing.T) { compareWindows(t, (*bracketing).Window, nil) })
	t.Run("of panes", func(t *testing.T) { compareWindows(t, (*bracketing).Each, nil) })
}

func compareWindows(t *testing.T, window merging, weigh func(string) int) {
	rnd, failure := rand.New(rand.NewPCG(1, 2)), errors.New("bad block")
	unbracket := strings.NewReplacer("(", "", ")", "")
	for _, limit := range []int64{0, 20 << 10, 1 << 30} {
		c, firsts := newBracketing(limit, weigh), [3]int64{}
		for range 600 {
			k := rnd.IntN(len(firsts))
			firsts[k] += rnd.Int64N(2 << rnd.IntN(8))
			key, first, last := []byte{byte(k)}, firsts[k], firsts[k]+rnd.Int64N(2<<rnd.IntN(10))
			w := panes.Span{First: first, Last: last, Whole: rnd.IntN(2) == 0}
			broken := max(first, last-rnd.Int64N(20))
			_, err := window(c, key, w, func(n int64) (panes.Part[string], error) {
				if n >= broken {
					return panes.Part[string]{}, failure
				}
				return pane(n)
			})
			if !errors.Is(err, failure) {
				t.Fatalf("panes %d to %d: error %v, but the last one can't be read", first, last, err)
			}
			got, _ := window(c, key, w, pane)
			if fresh, _ := window(newBracketing(0, weigh), key, w, pane); got != fresh {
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
	c, text := newBracketing(1<<30, length), strings.Repeat("x", 100)
	for first := range int64(2000) {
		_, _ = c.Window(nil, panes.Span{First: first, Last: first + 49}, func(int64) (panes.Part[string], error) { return panes.Part[string]{Value: opt.Some(text)}, nil })
		if c.reserved < 4000 || c.reserved > 6000 {
			t.Fatalf("%d bytes are reserved for window %d, which has 5000", c.reserved, first)
		}
	}
}

func TestValuesWithPointersAreCopiedLittleMoreThanOnceForAWindow(t *testing.T) {
	const windows, size = 2000, 50
	copied := 0
	m := &panes.Merger[string]{Join: func(parts []string) string {
		all := strings.Join(parts, "")
		copied += len(all)
		return all
	}}
	c := panes.NewCache(m, func(int64) bool { return true }, length)
	for first := range int64(windows) {
		_, _ = c.Window(nil, panes.Span{First: first, Last: first + size - 1}, func(int64) (panes.Part[string], error) {
			return panes.Part[string]{Value: opt.Some("x")}, nil
		})
	}
	if copied > windows*size*11/10 {
		t.Errorf("a window of %d bytes copies %d", size, copied/windows)
	}
}

// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/engine"
)

// negating returns a batcher whose requests wait for their outcome, and negate their items. It notes their sizes.
func negating(t *testing.T, sizes chan<- int, outcomes <-chan error) *batcher[string, int] {
	s := &source{app: &engine.App{}, spawn: func(f func(context.Context)) bool { go f(t.Context()); return true }}
	return newBatcher(s, func(_ context.Context, _ string, items []*int) error {
		sizes <- len(items)
		for _, n := range items {
			*n = -*n
		}
		return <-outcomes
	})
}

func TestItemsThatWaitGoTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sizes, outcomes := make(chan int, 10), make(chan error)
		g := negating(t, sizes, outcomes)
		var tickets []*ticket[int]
		for n := range maxInFlight + maxBatchItems + 7 {
			tickets = append(tickets, g.add("a", n))
			synctest.Wait()
		}
		tickets = append(tickets, g.add("b", len(tickets)))
		synctest.Wait()
		if len(sizes) != maxInFlight+1 {
			t.Errorf("%d requests are under way", len(sizes))
		}
		close(outcomes)
		for n, ticket := range tickets {
			if got, err := g.wait(t.Context(), ticket); got != -n || err != nil {
				t.Fatalf("item %d has %d, %v", n, got, err)
			}
		}
		synctest.Wait()
		var got []int
		for len(sizes) > 0 {
			got = append(got, <-sizes)
		}
		if slices.Sort(got); !slices.Equal(got, []int{1, 1, 1, 7, maxBatchItems}) || len(g.queues) != 0 {
			t.Errorf("the requests had %v items, and %d lines are left", got, len(g.queues))
		}
	})
}

func TestAnItemThatIsGivenUpIsNotAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sizes, outcomes, failure := make(chan int, 10), make(chan error), errors.New("failure")
		g := negating(t, sizes, outcomes)
		for range maxInFlight {
			g.add("a", 0)
			<-sizes
		}
		given, kept := g.add("a", 1), g.add("a", 2)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := g.wait(ended, given); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		for range maxInFlight + 1 {
			outcomes <- failure
		}
		if _, err := g.wait(t.Context(), kept); !errors.Is(err, failure) || <-sizes != 1 {
			t.Errorf("got %v, or the request had both items", err)
		}
	})
}

// An older version answers a lookup in several partitions with all rows from the first key to the last.
func TestLookupsTakeTheFirstRowOfTheirKey(t *testing.T) {
	var all []*lookup
	for _, key := range []string{"", "b", "b", "c", "e", "g"} {
		all = append(all, &lookup{key: []byte(key)})
	}
	var rows [][]byte
	for i, key := range []string{"", "a", "b", "b", "d", "e", "e", "f"} {
		rows = append(rows, []byte(key), fmt.Append(nil, i))
	}
	if err := fillLookups(all, rowsOf(sent(rows))); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"0", "2", "2", "", "5", ""} {
		if l := all[i]; string(l.value) != want || l.ok != (want != "") {
			t.Errorf("key %q has %+v, want %q", l.key, l.lookupResult, want)
		}
	}
}

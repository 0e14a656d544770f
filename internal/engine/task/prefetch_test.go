// SPDX-License-Identifier: Apache-2.0

package task

import (
	"iter"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/plan"
)

// greedy is a store that takes all keys that it is shown.
type greedy struct{ keys [][]byte }

func (g *greedy) warm(keys [][]byte, later iter.Seq[[]byte]) {
	g.keys = slices.AppendSeq(slices.Clone(keys), later)
}

// numbersFrom is an endless queue.
type numbersFrom int

func (n numbersFrom) Keys(yield func([]byte) bool) {
	for yield([]byte(strconv.Itoa(int(n)))) {
		n++
	}
}

func TestAStoreSeesAsFarAsTheTaskComesInItsForesight(t *testing.T) {
	for msPerHint, later := range map[int64]int{10: 20 * prefetchRecords, 100: 2 * prefetchRecords, 5000: prefetchRecords} {
		var store greedy
		path, in := &recordPath{wall: &wallClock{}}, &input{}
		for i := range 50 * prefetchRecords {
			in.buf = append(in.buf, plan.Raw{Key: []byte(strconv.Itoa(i))})
		}
		in.prefetchers, in.lookahead, in.queue = append(in.prefetchers, store.warm), in.laterKeys, numbersFrom(len(in.buf))
		for ; in.done < len(in.buf); in.done, path.wall.now = in.prefetched, path.wall.now+msPerHint {
			path.prefetch(in)
			for i, key := range store.keys {
				if string(key) != strconv.Itoa(in.done+i) {
					t.Fatalf("key %d after record %d is %s", i, in.done, key)
				}
			}
		}
		if got := len(store.keys) - prefetchRecords; got != later {
			t.Errorf("with a hint every %d ms the store sees %d later keys, want %d", msPerHint, got, later)
		}
	}
}

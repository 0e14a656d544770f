// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
)

// fetchOf returns a topic's share of a fetch that has only that topic.
func fetchOf(memory []byte, free func()) *Loan {
	fetch := NewLoan(memory, free)
	defer fetch.Return()
	return fetch.ShareOf("t", len(memory))
}

// collectUntil collects garbage until so many bytes are held.
func collectUntil(t *testing.T, g *Gifts, held int64) {
	t.Helper()
	for end := time.Now().Add(testkit.Patience); g.Held() != held; runtime.GC() {
		if time.Now().After(end) {
			t.Fatalf("%d bytes are held, want %d", g.Held(), held)
		}
	}
}

func TestAFetchThatWasGivenIsNotUsedAgain(t *testing.T) {
	var g Gifts
	l := fetchOf(make([]byte, 1000), func() { t.Error("the fetch is used again") })
	if !g.Give(l, "t", 1<<20) || !g.Give(l, "t", 0) || g.Held() != 1000 {
		t.Fatalf("a fetch of 1000 bytes must be given once for all its pieces; %d bytes are held", g.Held())
	}
	l.Return()
	collectUntil(t, &g, 0)
}

func TestAFetchIsNotGivenForASmallPartOfIt(t *testing.T) {
	var g Gifts
	returned := false
	fetch := NewLoan(make([]byte, 1000), func() { returned = true })
	shares := []*Loan{fetch, fetch.ShareOf("small", 300), fetch.ShareOf("large", 700)}
	if g.Give(fetch, "small", 1<<20) || g.Give(nil, "small", 1<<20) || g.Give(NewLoan(nil, nil).ShareOf("t", 1), "t", 1<<20) {
		t.Error("a small part, or unknown memory, was given")
	}
	for _, l := range shares {
		l.Return()
	}
	if !returned || g.Held() != 0 {
		t.Errorf("the fetch is used again: %t; %d bytes are held", returned, g.Held())
	}
}

func TestGiftsGrowWithWhatIsFreedUpToTheirBound(t *testing.T) {
	const fetchBytes, bound = 1 << 10, 32 << 10
	var g Gifts
	for _, want := range []int{2, 4, 8, 16, 32, 32} {
		var kept [][]byte // a byte of each
		for len(kept) <= want {
			memory := make([]byte, fetchBytes)
			if !g.Give(fetchOf(memory, nil), "t", bound) {
				break
			}
			kept = append(kept, memory[500:501])
		}
		if runtime.GC(); len(kept) != want || g.Held() != int64(want)*fetchBytes {
			t.Fatalf("%d fetches were given and %d bytes are held, want %d fetches", len(kept), g.Held(), want)
		}
		runtime.KeepAlive(kept)
		collectUntil(t, &g, 0)
	}
}

func TestGiftsPauseWhileEarlierOnesOutliveLaterOnes(t *testing.T) {
	const fetchBytes, bound = 1 << 10, 32 << 10
	g := Gifts{freed: bound}
	give := func() []byte {
		memory := make([]byte, fetchBytes)
		l := fetchOf(memory, func() {})
		defer l.Return()
		if !g.Give(l, "t", bound) {
			return nil
		}
		return memory
	}
	var kept [][]byte
	for range 2 {
		if kept = append(kept, give()); give() == nil {
			t.Fatal("gifts have paused before a 16th of the bound was kept")
		}
		collectUntil(t, &g, int64(len(kept))*fetchBytes)
	}
	if give() != nil {
		t.Error("gifts go on")
	}
	runtime.KeepAlive(kept)
	if collectUntil(t, &g, 0); give() == nil {
		t.Error("gifts have not resumed")
	}
}

func TestUnpackedBatchesAreGivenWithTheirFetch(t *testing.T) {
	var g Gifts
	src, _ := compressedFetch(compressors[4], rand.New(rand.NewPCG(1, 2)), 50_000, 50_000, 50_000)
	f := unpacked(t, src, fetchOf(src, func() { t.Error("the fetch is used again") }))
	if !g.Give(f.Loan, "t", 1<<20) || g.Held() < int64(len(src))+150_000 {
		t.Fatalf("%d bytes are held, want the fetch's %d and all values", g.Held(), len(src))
	}
	f.Loan.Return()
	collectUntil(t, &g, 0)
}

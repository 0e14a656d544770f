// SPDX-License-Identifier: Apache-2.0

package ledger

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// A topic is a compacted one.
type topic map[string][]byte

func (c topic) load(t *testing.T) *Ledger {
	l := new(Ledger)
	for _, key := range slices.Sorted(maps.Keys(c)) {
		if err := l.Apply([]byte(key), c[key]); err != nil {
			t.Fatal(err)
		}
	}
	return l.Clone()
}

func TestTranslationsNeverPassAnUnreadCopyAndRecentOnesAreExact(t *testing.T) {
	const most = 16
	for _, seed := range testkit.Seeds(t, 10) {
		r, key, saved := rand.New(rand.NewPCG(seed, 0)), Key{"orders", 3}, topic{}
		p := new(Ledger).Of(key)
		var copies []Point
		for range 400 {
			for range r.IntN(20) {
				at, n := Point{p.End().Up + r.Int64N(3), p.End().Down + r.Int64N(2)}, 1+r.Int64N(3)*r.Int64N(50)
				p.Add(at, n)
				for i := range n {
					copies = append(copies, Point{at.Up + i, at.Down + i})
				}
			}
			p.Next = p.End().Up
			p.Trim(0, most)
			for _, change := range p.AppendChanges(nil, key) {
				saved[string(change.Key)] = change.Value
			}
			if r.IntN(10) == 0 { // a restart
				p = saved.load(t).Of(key)
			}
		}
		if p = saved.load(t).Of(key); len(p.pages) != most {
			t.Fatalf("seed %d: %d pages, want %d", seed, len(p.pages), most)
		}
		for range 2000 {
			up, down := r.Int64N(p.End().Up), r.Int64N(p.End().Down)
			want := copies[sort.Search(len(copies), func(i int) bool { return copies[i].Up >= up })].Down
			if got, fit := p.Forward(up); got > want || fit == Exact && got != want || fit != Exact && up > p.End().Up*9/10 || fit == Unknown {
				t.Fatalf("seed %d: Forward(%d) = %d, %d, want %d", seed, up, got, fit, want)
			}
			want = copies[sort.Search(len(copies), func(i int) bool { return copies[i].Down >= down })].Up
			if got, fit := p.Back(down); got > want || fit == Exact && got != want || fit != Exact && down > p.End().Down*9/10 {
				t.Fatalf("seed %d: Back(%d) = %d, %d, want %d", seed, down, got, fit, want)
			}
		}
	}
}

func TestPagesGoWithTheRecordsOfTheSource(t *testing.T) {
	var p Partition
	for i := range int64(3 * pageRuns) {
		p.Add(Point{i, 2 * i}, 1)
	}
	p.Trim(pageRuns+1, 100)
	if _, fit := p.Forward(pageRuns - 1); fit != Unknown || len(p.pages) != 2 {
		t.Errorf("%d pages are left, and a deleted offset has the fit %d", len(p.pages), fit)
	}
}

func TestTheFormatStays(t *testing.T) {
	p := Partition{Position: Position{SourceID: [16]byte{1}, TargetID: [16]byte{2}, Started: true, Next: 300, Epoch: -1, Latest: 9, Lost: 8, Resets: 7, Problem: "x"}}
	p.Add(Point{5, 0}, 100)
	p.Add(Point{105, 100}, 100)
	p.Add(Point{206, 202}, 1)
	records := append(p.AppendChanges(nil, Key{"t", 4}), Claim("me"), Alive(3))
	const want = "[{7201740400 000500c801010201} {70017404 010000000000000000000000000000000200000000000000000000000000000001ac02000908070178} {6f 026d65} {61 03}]"
	if got := fmt.Sprintf("%x", records); got != want {
		t.Errorf("records = %s\nwant      %s", got, want)
	}
	var l Ledger
	for _, r := range records {
		if err := l.Apply(r.Key, r.Value); err != nil {
			t.Fatal(err)
		}
	}
	if got := l.Of(Key{"t", 4}); got.Position != p.Position || got.End() != p.End() || l.Owner != "me" || l.AliveMs != 3 {
		t.Errorf("read back as %+v of %+v", got, l)
	}
}

func FuzzApply(f *testing.F) {
	p := Partition{Position: Position{Next: 1}}
	p.Add(Point{5, 0}, 100)
	for _, r := range p.AppendChanges(nil, Key{"t", 0}) {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		var l Ledger
		if l.Apply(key, value) != nil {
			return
		}
		for _, p := range l.Clone().Partitions {
			end := p.End()
			p.Add(Point{end.Up + 1, end.Down}, 1)
			if end.Up >= 0 && end.Down >= 0 && p.End().Up != end.Up+2 {
				t.Fatalf("the end is %v after %v", p.End(), end)
			}
			p.Forward(end.Up)
			p.Back(end.Down)
		}
	})
}

// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"math"
	"testing"
)

func TestGrowthGivesHowMuchToAskFor(t *testing.T) {
	const least, most = 16 << 10, 1 << 20
	tests := []struct {
		name   string
		grown  int // of each byte
		memory int64
		want   int32
	}{
		{"no bound", 20, 0, most},
		{"far from the bound", 1, 1 << 30, most},
		{"twenty times as large", 20, 4 << 20, 4 << 20 / 20},
		{"never too small to go on", 1000, 1 << 20, least},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			g := newExpansion()
			for range 100 {
				g.add(100_000, 100_000*tt.grown)
			}
			got := g.bytes(tt.memory, least, most)
			if math.Abs(float64(got-tt.want)) > float64(tt.want)/50 {
				t.Errorf("%d bytes, want %d", got, tt.want)
			}
		})
	}
}

// What came long ago counts no more.
func TestGrowthForgets(t *testing.T) {
	g := newExpansion()
	if n := g.bytes(8<<20, 0, math.MaxInt32); n != 256<<10 {
		t.Errorf("%d bytes are asked for before anything is known", n)
	}
	for range 1000 {
		g.add(1<<20, 1<<20)
	}
	for range 6 {
		g.add(1<<20, 30<<20)
	}
	if n := g.bytes(30<<20, 0, math.MaxInt32); n > 12<<20/10 {
		t.Errorf("%d bytes are asked for, as if they did not grow to the thirtyfold", n)
	}
}

// A flow begins with short fetches, and then a backlog builds up.
func TestEarlyFetchesStayWithinTheirMemoryAndSoonUseMostOfIt(t *testing.T) {
	const memory = 4 << 20
	for _, factor := range []int{2, 8, 17, 30} {
		for _, first := range []int{0, 100, 10_000, 100_000} {
			g := newExpansion()
			g.add(first, first*factor)
			asked := 0
			for fetch := range 4 {
				asked = int(g.bytes(memory, minFetchBytes, math.MaxInt32))
				if asked*factor > memory {
					t.Errorf("growth %d, after %d B: fetch %d takes %d B of memory", factor, first, fetch, asked*factor)
				}
				g.add(asked, asked*factor)
			}
			if asked*factor < memory*3/4 {
				t.Errorf("growth %d, after %d B: the fourth fetch takes only %d B of memory", factor, first, asked*factor)
			}
		}
	}
}

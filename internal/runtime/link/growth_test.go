// SPDX-License-Identifier: Apache-2.0

package link

import (
	"math"
	"testing"
)

// A flow begins with short fetches, and then a backlog builds up.
func TestEarlyFetchesStayWithinTheirMemoryAndSoonUseMostOfIt(t *testing.T) {
	const memory = 4 << 20
	for _, factor := range []int{2, 8, 17, 30} {
		for _, first := range []int{0, 100, 10_000, 100_000} {
			g := newGrowth()
			g.add(first, first*factor)
			asked := 0
			for fetch := range 4 {
				asked = int(g.bytes(memory, leastFetch, math.MaxInt32))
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

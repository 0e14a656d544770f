// SPDX-License-Identifier: Apache-2.0

package distinct_test

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/statestore/distinct"
)

func TestHashesThatComeAgainCountOnce(t *testing.T) {
	for _, n := range []int64{0, 1000, 30_000, 1_000_000} {
		var c distinct.Counter
		for range 3 {
			r := rand.New(rand.NewPCG(1, uint64(n)))
			for range n {
				c.Add(r.Uint64())
			}
		}
		if got := c.About(); got < n*3/4 || got > n*5/4 {
			t.Errorf("%d hashes count as %d", n, got)
		}
	}
}

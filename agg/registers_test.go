// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestRegistersAreMergedAndEncodedOneByOne(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	filled := func() *registers {
		r := noRegisters
		for range 1 + rnd.IntN(1<<rnd.IntN(17)) {
			r = r.raise(noRegisters, rnd.IntN(registerCount), byte(1+rnd.IntN(maxRank)))
		}
		return r
	}
	for range 100 {
		a, b := filled(), filled()
		both := a.merge(b)
		var want []byte
		for i := range registerCount {
			switch rank, last := max(a.at(i), b.at(i)), len(want)-1; {
			case rank != both.at(i):
				t.Fatalf("register %d is %d, of %d and %d", i, both.at(i), a.at(i), b.at(i))
			case rank > 0:
				want = append(want, rank)
			case i > 0 && want[last] >= zeroRun && want[last] < 0xff:
				want[last]++
			default:
				want = append(want, zeroRun)
			}
		}
		if got := both.appendTo(nil); !bytes.Equal(got, want) {
			t.Fatalf("the encoding is\n%x, want\n%x", got, want)
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package prefetch

import (
	"bytes"
	"math"
	"testing"
)

func TestAWalkEndsWithinItsMemory(t *testing.T) {
	for _, c := range []struct{ length, step, steps int }{{0, 0, 0}, {0, 100, 0}, {100, 100, 0}, {101, 100, 1}, {1000, 300, 3}, {5, 1, 4}} {
		w, steps := NewWalk(make([]byte, c.length), c.step), 0
		for ; !w.Ended() && steps <= c.steps; steps++ {
			w.Step()
		}
		if steps != c.steps {
			t.Errorf("%+v: it took %d steps", c, steps)
		}
	}
}

func TestAskingForAnyAddressChangesNothing(t *testing.T) {
	b := bytes.Repeat([]byte{7}, 2*WriteBytes)
	for _, at := range []int{0, 1, len(b), math.MaxInt / 2} {
		ForWrite(b, at)
		ForWrite(nil, at)
	}
	if bytes.Count(b, []byte{7}) != len(b) {
		t.Errorf("the memory has become %v", b)
	}
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"math"
	"testing"
	"time"
)

func TestTheBallastIsFreedAheadOfTheResults(t *testing.T) {
	for name, tt := range map[string]struct {
		last, elapsed   time.Duration
		committed, want float64
	}{
		"the first repetition":             {0, time.Second, 0.5, 0.25},
		"a short run":                      {200 * time.Millisecond, 0, 0, 0},
		"a long run at its start":          {3 * time.Second, 0, 0, 0.75},
		"a run that commits at its end":    {3 * time.Second, 1200 * time.Millisecond, 0, 0.5},
		"a run that is faster than before": {10 * time.Second, time.Second, 0.5, 0.25},
	} {
		var c contender
		if tt.last > 0 {
			c.samples = []sample{{took: tt.last}}
		}
		if got := c.ballastLeft(tt.committed, tt.elapsed); math.Abs(got-tt.want) > 1e-9 {
			t.Errorf("%s: %.2f of the ballast is left, want %.2f", name, got, tt.want)
		}
	}
}

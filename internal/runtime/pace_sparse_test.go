// SPDX-License-Identifier: Apache-2.0

package runtime

import (
	"testing"
	"time"
)

func TestABacklogIsSparseAfterManyStridesOfFewRecords(t *testing.T) {
	for name, tt := range map[string]struct {
		strides, records int
		every            time.Duration
		want             int
	}{
		"sparse":      {1100, 3, 20 * time.Millisecond, 2},
		"dense":       {1100, denseRecords, 20 * time.Millisecond, 0},
		"soon over":   {1100, 3, time.Millisecond, 0},
		"few strides": {1100, 3, time.Second, 0},
	} {
		var c strideCount
		got, now := 0, time.Unix(1e9, 0)
		for range tt.strides {
			c.records += tt.records
			if now = now.Add(tt.every); c.add(now) {
				got++
			}
		}
		if got != tt.want {
			t.Errorf("%s: %d looks have found it sparse, want %d", name, got, tt.want)
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"testing"
	"time"
)

func TestOnlyRetentionByAgeLimitsTheTimesOfDeletedResults(t *testing.T) {
	for _, c := range []struct {
		ms, bytes string
		want      int64
	}{{"300", "-1", 700}, {"300", "1000", never}, {"-1", "-1", never}, {"", "", never}} {
		configs := map[string]string{retentionMs: c.ms, retentionBytes: c.bytes}
		if got := expiredUntil(configs, time.UnixMilli(1000)); got != c.want {
			t.Errorf("expiredUntil(%v) = %d, want %d", configs, got, c.want)
		}
	}
}

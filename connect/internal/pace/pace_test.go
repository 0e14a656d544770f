// SPDX-License-Identifier: Apache-2.0

package pace_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connect/internal/pace"
)

func TestARestFillsTheRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pace
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for i, step := range []struct {
			ctx        context.Context
			busy, rest time.Duration
		}{
			{t.Context(), 0, 0},
			{t.Context(), 0, pace.Round},
			{t.Context(), time.Millisecond, pace.Round - time.Millisecond},
			{t.Context(), time.Hour, 0},
			{ended, 0, 0},
		} {
			<-time.After(step.busy)
			began := time.Now()
			if p.Rest(step.ctx); time.Since(began) != step.rest {
				t.Errorf("rest %d takes %v, want %v", i, time.Since(began), step.rest)
			}
		}
	})
}

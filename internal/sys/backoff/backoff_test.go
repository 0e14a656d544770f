// SPDX-License-Identifier: Apache-2.0

package backoff_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

func TestTheDelayDoublesUpToItsLimit(t *testing.T) {
	e := backoff.Exponential{First: 3, Max: 25}
	var last time.Duration
	for i, want := range []time.Duration{3, 6, 12, 24, 25, 25} {
		if last = e.After(last); last != want || e.Delay(i+1) != want {
			t.Errorf("retry %d: After = %d, Delay = %d, want %d", i+1, last, e.Delay(i+1), want)
		}
	}
	for n, want := range map[int]time.Duration{-1: 3, 0: 3, 63: 25, 64: 25, 65: 25, math.MaxInt: 25} {
		if got := e.Delay(n); got != want {
			t.Errorf("Delay(%d) = %d, want %d", n, got, want)
		}
	}
	if got := (backoff.Exponential{First: 9, Max: 5}).Delay(1); got != 5 {
		t.Errorf("a first delay above the limit is %d, want 5", got)
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped := errors.New("stopped")
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, stopped)
		defer cancel()
		if err := (backoff.Exponential{First: 20 * time.Second, Max: time.Hour}).Wait(ctx, 2); err != nil {
			t.Errorf("40 s of a minute: %v", err)
		}
		for _, d := range []time.Duration{21 * time.Second, 0} {
			if err := backoff.Sleep(ctx, d); !errors.Is(err, stopped) {
				t.Errorf("Sleep(%v) = %v, want the cause", d, err)
			}
		}
	})
}

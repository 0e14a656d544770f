// SPDX-License-Identifier: Apache-2.0

// Package backoff provides exponential delays between retries, and a sleep that a context can cancel.
package backoff

import (
	"context"
	"time"
)

// Exponential is a delay that starts at First and doubles with each retry, up to Max.
type Exponential struct{ First, Max time.Duration }

// Delay returns the delay before retry n, counted from 1.
func (e Exponential) Delay(n int) time.Duration {
	doublings := max(n, 1) - 1
	if e.First > e.Max>>doublings {
		return e.Max
	}
	return e.First << doublings
}

// After returns the delay that follows last, for callers that keep the delay instead of a count. After(0) is First.
func (e Exponential) After(last time.Duration) time.Duration {
	return min(max(2*last, e.First), e.Max)
}

// Wait sleeps before retry n, counted from 1. See [Sleep].
func (e Exponential) Wait(ctx context.Context, n int) error { return Sleep(ctx, e.Delay(n)) }

// Sleep waits for d. If ctx has ended or ends first, it returns the [context.Cause].
func Sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// SPDX-License-Identifier: Apache-2.0

package parallel_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/sys/parallel"
)

func TestConcurrentCallsAreMadeOnceEach(t *testing.T) {
	calls := make([]int, 100)
	err := parallel.UntilError(t.Context(), len(calls), 8, func(_ context.Context, i int) error { calls[i]++; return nil })
	if err != nil || slices.Min(calls) != 1 || slices.Max(calls) != 1 {
		t.Errorf("calls %v: %v", calls, err)
	}
}

func TestTheFirstErrorEndsConcurrentCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int64
		failure := errors.New("the test has it fail")
		err := parallel.UntilError(t.Context(), 100, 8, func(ctx context.Context, i int) error {
			if begun.Add(1); i == 3 {
				synctest.Wait()
				return failure
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, failure) || begun.Load() != 8 {
			t.Errorf("after %d calls: %v", begun.Load(), err)
		}
	})
}

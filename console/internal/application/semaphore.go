// SPDX-License-Identifier: Apache-2.0

package application

import (
	"context"
	"fmt"
	"net/http"

	"github.com/millrace/millrace/console/internal/reply"
)

// A semaphore limits the number of open requests of one kind. Each request holds one element in the channel.
type semaphore chan struct{}

// tryAcquire takes a slot without waiting, and reports whether one was free.
func (p semaphore) tryAcquire() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

// acquire waits for a slot. It returns false if ctx ends first.
func (p semaphore) acquire(ctx context.Context) bool {
	// Take a free slot even if ctx has ended, so that the request does not wrongly fail with "too many".
	if p.tryAcquire() {
		return true
	}
	select {
	case p <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (p semaphore) release() { <-p }

func tooMany(open int, what string) reply.Problem {
	return reply.NewProblem(http.StatusTooManyRequests, "too-many-scans", fmt.Errorf("%d %s are open, which is the limit", open, what))
}

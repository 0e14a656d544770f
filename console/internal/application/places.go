// SPDX-License-Identifier: Apache-2.0

package application

import (
	"context"
	"fmt"
	"net/http"

	"github.com/millrace/millrace/console/internal/reply"
)

// places bound the open requests of a kind. Each of them has an element in the channel.
type places chan struct{}

// take reports whether a place was free.
func (p places) take() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

// await reports whether a place was free before ctx ended.
func (p places) await(ctx context.Context) bool {
	if p.take() { // also if ctx has ended: then the request fails for that reason
		return true
	}
	select {
	case p <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (p places) leave() { <-p }

func tooMany(open int, what string) reply.Problem {
	return reply.NewProblem(http.StatusTooManyRequests, "too-many-scans", fmt.Errorf("%d %s are open, which is the limit", open, what))
}

// SPDX-License-Identifier: Apache-2.0

// Package pace spaces the commits of a source that has caught up. Without it, a steady flow takes a transaction per
// change, which costs the source, the broker and every reader far more than the change does.
package pace

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// Round is the least time between the ends of two rests.
const Round = 25 * time.Millisecond

// A Pace belongs to one task. The zero value is ready.
type Pace struct{ ended time.Time }

// Rest waits for the end of the round, or of ctx. A source calls it after a commit, if it has nothing more to read.
// After a quiet time it returns at once, so a single change never waits.
func (p *Pace) Rest(ctx context.Context) {
	_ = backoff.Sleep(ctx, Round-time.Since(p.ended)) // the source's next step sees a stop
	p.ended = time.Now()
}

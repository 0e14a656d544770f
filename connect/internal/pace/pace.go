// SPDX-License-Identifier: Apache-2.0

// Package pace limits the commit rate of a source that has caught up. Without it, a steady flow would use one
// transaction per change, which costs the source, the broker and every consumer far more than the change itself.
package pace

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// Round is the minimum time between two returns from [Pace.Rest].
const Round = 25 * time.Millisecond

// A Pace spaces out the commits of one task. The zero value is ready to use.
type Pace struct{ ended time.Time }

// Rest waits until [Round] has passed since the previous call returned, or until ctx ends. A source calls Rest after a
// commit if there is nothing more to read. After an idle period Rest returns immediately, so an isolated change never
// waits.
func (p *Pace) Rest(ctx context.Context) {
	_ = backoff.Sleep(ctx, Round-time.Since(p.ended)) // if ctx has ended, the source's next operation fails
	p.ended = time.Now()
}

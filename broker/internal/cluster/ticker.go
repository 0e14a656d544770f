// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/quorum"
)

// A ticker schedules a node's ticks. While the node is [quorum.Node.Calm], ticks are less frequent and aligned by
// package beat.
type ticker struct {
	*time.Timer
	cfg     *quorum.Config
	fired   bool // set by the receiver of C
	resting bool
}

func newTicker(cfg *quorum.Config) *ticker {
	return &ticker{Timer: time.NewTimer(cfg.Tick()), cfg: cfg}
}

// set is called after each event of the node.
func (t *ticker) set(calm bool) {
	switch {
	case t.resting && !calm: // all followers learn of their leader's death together, and must not campaign in lockstep
		t.Reset(rand.N(t.cfg.Tick()))
	case !t.fired:
		return
	case calm:
		t.Reset(beat.Until(t.cfg.Rest()))
	default:
		t.Reset(t.cfg.Tick())
	}
	t.fired, t.resting = false, calm
}

// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/quorum"
)

// A ticker schedules the ticks of a Raft node. While no timeout is near ([quorum.Node.Calm]), ticks are less frequent,
// and package beat aligns them with the other timers of the process.
type ticker struct {
	*time.Timer
	cfg     *quorum.Config
	fired   bool // set by the goroutine that receives from the timer's channel
	resting bool
}

func newTicker(cfg *quorum.Config) *ticker {
	return &ticker{Timer: time.NewTimer(cfg.Tick()), cfg: cfg}
}

// set schedules the next tick, if needed. It is called after each event of the node.
func (t *ticker) set(calm bool) {
	switch {
	// All followers learn of their leader's death together. A random delay keeps them from campaigning in lockstep.
	case t.resting && !calm:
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

// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/quorum"
)

// A ticker says when a node's next tick is due. A calm node rests until the next beat of the process.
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
	case t.resting && !calm: // all followers learn of their leader's death at once, and must not campaign in step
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

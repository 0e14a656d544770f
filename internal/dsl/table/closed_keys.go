// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// closedKeys keeps windows closed after a rescale. A task that inherits keys from several old tasks starts at the
// earliest of their times. Until it has caught up, the windows of a key are closed as far as they were in its old task.
type closedKeys[K any] struct {
	plan.KeyTimes
	lag     int64 // windows had closed up to a key's time minus lag
	keys    serde.Serde[K]
	encoded []byte
}

// newClosedKeys returns the closedKeys of the aggregation n, whose windows stay open for grace ms after their end. It
// returns nil if no key is ahead of the task.
func newClosedKeys[K any](env plan.Env, n *plan.Node, emit window.EmitMode, grace int64, keys serde.Serde[K]) *closedKeys[K] {
	if emit == window.OnClose { // a window that was not emitted yet must still be
		n, grace = &plan.Node{Name: n.Stores[0].Rows.Sent}, 0
	}
	if times := env.ObservedByKey(n); times.Of != nil {
		return &closedKeys[K]{KeyTimes: times, lag: grace, keys: keys}
	}
	return nil
}

// upTo returns the time up to which the windows of a key are closed, if all windows are closed up to the given time.
func (c *closedKeys[K]) upTo(key *K, closed int64) int64 {
	if c == nil {
		return closed
	}
	return c.lookUp(*key, closed)
}

func (c *closedKeys[K]) lookUp(key K, closed int64) int64 {
	if closed+c.lag >= c.Latest {
		return closed
	}
	var err error
	if c.encoded, err = c.keys.Append(c.encoded[:0], key); err != nil {
		return closed // the store reports the error
	}
	return max(closed+c.lag, c.Of(c.encoded)) - c.lag
}

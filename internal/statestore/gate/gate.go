// SPDX-License-Identifier: Apache-2.0

// Package gate guards a resource that can be closed while readers use it. Close waits until the last reader has left.
// Unlike with an RWMutex, entering takes no lock, and a reader that enters again while Close waits is rejected instead
// of blocked.
package gate

import (
	"sync"
	"sync/atomic"
)

const closed = 1 << 62

// A Gate is open at first. The zero value is ready. Safe for concurrent use.
type Gate struct {
	state atomic.Int64  // the number of readers inside; Close sets the bit named closed
	mu    sync.Mutex    // held by Close
	empty chan struct{} // receives a token when the last reader has left
}

// Enter reports whether the gate is open. If it is, the caller must call Leave.
func (g *Gate) Enter() bool {
	if g.state.Add(1)&closed == 0 {
		return true
	}
	g.Leave()
	return false
}

// Leave undoes a successful Enter.
func (g *Gate) Leave() {
	if g.state.Add(-1) == closed {
		// A rejected Enter may bring the count to zero a second time, so the send must not block.
		select {
		case g.empty <- struct{}{}:
		default:
		}
	}
}

// Close closes the gate and waits until all readers have left. It reports whether this call was the first.
func (g *Gate) Close() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.state.Load()&closed != 0 {
		return false
	}
	g.empty = make(chan struct{}, 1) // visible to every goroutine that sees the closed bit
	if g.state.Add(closed) != closed {
		<-g.empty
	}
	return true
}

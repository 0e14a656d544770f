// SPDX-License-Identifier: Apache-2.0

package kafkaio

import "sync"

// A gate keeps a rebalance handler from running between a poll and the delivery of the polled batches to their tasks. A
// handler waits until the batches are delivered, and a poll waits while any handler runs or waits.
type gate struct {
	mu       sync.Mutex
	changed  sync.Cond
	polled   bool
	handlers int
	open     bool // set by end: nobody waits any more
}

func newGate() *gate {
	g := &gate{}
	g.changed.L = &g.mu
	return g
}

// poll closes the gate to handlers until the method delivered is called. It returns false if the gate was already
// closed.
func (g *gate) poll() (first bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.polled {
		return false
	}
	for g.handlers > 0 && !g.open {
		g.changed.Wait()
	}
	g.polled = true
	return true
}

// delivered lets handlers run.
func (g *gate) delivered() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.polled = false
	g.changed.Broadcast()
}

// handle runs a handler.
func (g *gate) handle(f func()) {
	g.mu.Lock()
	g.handlers++
	for g.polled && !g.open {
		g.changed.Wait()
	}
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.handlers--
		g.changed.Broadcast()
	}()
	f()
}

// end opens the gate permanently.
func (g *gate) end() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open = true
	g.changed.Broadcast()
}

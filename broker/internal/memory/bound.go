// SPDX-License-Identifier: Apache-2.0

package memory

import (
	"context"
	"sync"
	"time"
)

// A Bound is a memory budget. Each request holds a [Charge] against it.
//
// When the budget is used up, connections wait. Requests that are only partly read must then keep arriving at a minimum
// speed, or their connections are closed (see [HurryUp]). Partly read requests could fill the whole budget and wait for
// each other forever. To prevent this deadlock, one charge at a time may exceed the limit until its request is done.
type Bound struct {
	mu        sync.Mutex
	used      int64
	limit     int64
	overdraft *Charge                   // the one charge that may exceed the limit
	waiters   map[*Charge]chan struct{} // each channel is closed when memory is freed
	reading   map[*Charge]func()        // charges that wait for their client; the func shortens that wait
}

// HurryUp is how long the next chunk of a request may take to arrive while other connections wait for memory.
const HurryUp = time.Second

// NewBound returns a bound of limit bytes.
func NewBound(limit int64) *Bound {
	return &Bound{limit: limit, waiters: make(map[*Charge]chan struct{}), reading: make(map[*Charge]func())}
}

// A Charge is the memory that one request uses.
type Charge struct {
	mem *Bound
	n   int64
}

// Charge returns a new charge of zero bytes.
func (m *Bound) Charge() Charge { return Charge{mem: m} }

// Bytes returns the size of the charge.
func (c *Charge) Bytes() int64 { return c.n }

// Add adds n bytes to the charge, blocking until they are available.
func (c *Charge) Add(ctx context.Context, n int64) error {
	for {
		freed := c.tryAdd(n)
		if freed == nil {
			return nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			c.giveUp()
			return ctx.Err()
		}
	}
}

// tryAdd returns nil if it added the bytes. Otherwise it returns a channel that is closed when the caller should retry.
func (c *Charge) tryAdd(n int64) <-chan struct{} {
	m := c.mem
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.used+n > m.limit {
		if m.overdraft == nil {
			m.overdraft = c
		}
		if m.overdraft != c {
			ch := make(chan struct{})
			m.waiters[c] = ch
			for r, hurry := range m.reading {
				hurry()
				delete(m.reading, r)
			}
			return ch
		}
	}
	delete(m.waiters, c)
	m.used += n
	c.n += n
	return nil
}

// Set sets the charge to n bytes without blocking, even if that exceeds the limit.
func (c *Charge) Set(n int64) {
	if n < c.n {
		c.Release()
	}
	c.mem.mu.Lock()
	defer c.mem.mu.Unlock()
	c.mem.used += n - c.n
	c.n = n
}

func (c *Charge) giveUp() {
	c.mem.mu.Lock()
	defer c.mem.mu.Unlock()
	delete(c.mem.waiters, c)
}

// Waits records that the request is waiting for its client. It reports whether other requests are already waiting for
// memory. If one starts to wait later, the callback is called.
func (c *Charge) Waits(hurry func()) (pressed bool) {
	c.mem.mu.Lock()
	defer c.mem.mu.Unlock()
	if len(c.mem.waiters) > 0 {
		return true
	}
	c.mem.reading[c] = hurry
	return false
}

// Came records that the request has stopped waiting for its client. It undoes [Charge.Waits].
func (c *Charge) Came() {
	c.mem.mu.Lock()
	defer c.mem.mu.Unlock()
	delete(c.mem.reading, c)
}

// Release returns all bytes to the budget. It may be called twice.
func (c *Charge) Release() {
	m := c.mem
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.overdraft == c {
		m.overdraft = nil
	}
	m.used -= c.n
	c.n = 0
	for k, ch := range m.waiters {
		close(ch)
		delete(m.waiters, k)
	}
}

// InUse is the sum of all charges.
func (m *Bound) InUse() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used
}

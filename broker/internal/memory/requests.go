// SPDX-License-Identifier: Apache-2.0

package memory

import "context"

// Requests limits the bytes of all requests that are being read or handled. A frame (an encoded request) is charged as
// its bytes arrive, never by its announced length, so a client that sends little can hold little. The first bytes of
// each frame (its head) are charged to one budget, and the rest (its tail) to another. Short requests such as
// heartbeats and fetches therefore proceed even while long frames wait for memory.
type Requests struct{ heads, tails *Bound }

// headBytes is how many bytes of a frame are charged to the budget for heads.
const headBytes = 64 << 10

// NewRequests returns a bound of limit bytes.
func NewRequests(limit int64) *Requests {
	quarter := limit / 4
	return &Requests{NewBound(quarter), NewBound(limit - quarter)}
}

// InUse is the sum of all charges.
func (b *Requests) InUse() int64 { return b.heads.InUse() + b.tails.InUse() }

// A FrameCharge is the memory that one frame uses in both budgets.
type FrameCharge struct{ head, tail Charge }

// Charge returns an empty charge for a new frame.
func (b *Requests) Charge() *FrameCharge {
	return &FrameCharge{b.heads.Charge(), b.tails.Charge()}
}

// Add charges n more bytes to a frame, blocking until they are available. The argument has is the number of bytes that
// are already charged. A frame may hold head memory while it waits for tail memory, but never the reverse, so the two
// budgets cannot deadlock.
func (c *FrameCharge) Add(ctx context.Context, has, n int) error {
	if has+n <= headBytes {
		return c.head.Add(ctx, int64(n))
	}
	return c.tail.Add(ctx, int64(n))
}

// Waits records that the request is waiting for bytes from its client. It reports whether other requests are already
// waiting for memory. If one starts to wait later, the callback is called.
func (c *FrameCharge) Waits(hurry func()) (pressed bool) {
	pressed = c.head.Waits(hurry)
	return c.tail.Waits(hurry) || pressed
}

// Came records that the request has stopped waiting for its client. It undoes [FrameCharge.Waits].
func (c *FrameCharge) Came() {
	c.head.Came()
	c.tail.Came()
}

// Release returns all bytes to the budgets. It may be called twice.
func (c *FrameCharge) Release() {
	c.head.Release()
	c.tail.Release()
}

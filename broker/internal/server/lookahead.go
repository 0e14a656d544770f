// SPDX-License-Identifier: Apache-2.0

package server

import (
	"cmp"
	"context"
	"encoding/binary"
	"runtime"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/memory"
)

// With up to fewConnections connections, the timers of all lookaheads are aligned to fire together, which saves thread
// wake-ups. With more connections they are not, because so many timers firing at once would delay requests.
const fewConnections = 128

// untilCheck returns the time until a lookahead next checks its connection's request.
func (s *Server) untilCheck() time.Duration {
	if s.Connections() > fewConnections {
		return beat.Period
	}
	return beat.Until(beat.Period)
}

// A lookahead reads a connection's next frame on a second goroutine while a request is being handled, and so notices a
// client that disconnects. For produce and fetch requests it starts only after a delay, so most of them finish first.
// This is deliberate: the second goroutine costs a thread wake-up and leaves the frame in another CPU's cache.
type lookahead struct {
	read       func() (frame, error)
	untilCheck func() time.Duration
	next       chan readResult

	mu      sync.Mutex
	allowed bool        // guarded by mu: the connection's own goroutine is not reading
	started bool        // guarded by mu: a read has started, and the channel next will get its result
	timer   *time.Timer // guarded by mu; nil if no timer is running
	newer   bool        // guarded by mu: a request has arrived since the timer was set
}

type readResult struct {
	frame frame
	err   error
}

func newLookahead(read func() (frame, error), untilLook func() time.Duration) *lookahead {
	return &lookahead{read: read, untilCheck: untilLook, next: make(chan readResult, 1)}
}

// allow lets the next frame be read while the given request is handled. The read starts at once, except during a
// produce or fetch request, where it starts within two timer periods. A running timer is not reset, because setting a
// timer may also wake a thread.
func (a *lookahead) allow(request []byte) {
	if len(request) >= memory.LongFrame {
		WakePoller()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.allowed, a.newer = true, a.timer != nil
	if !movesRecords(request) {
		a.startLocked()
	} else if a.timer == nil {
		a.timer = time.AfterFunc(a.untilCheck(), a.check)
	}
}

// check runs when the timer fires. It starts the read if the same request has been running since the timer was set.
func (a *lookahead) check() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.allowed && a.newer {
		a.newer = false
		a.timer.Reset(a.untilCheck())
		return
	}
	a.timer = nil
	a.startLocked()
}

// startLocked starts the read, if that is allowed. [lookahead.take] or [lookahead.end] later waits for it.
func (a *lookahead) startLocked() {
	if !a.allowed || a.started {
		return
	}
	a.started = true
	go func() {
		f, err := a.read()
		a.next <- readResult{f, err}
	}()
}

// forbid prevents further reads from starting and reports whether one has started. If so, the caller must receive from
// a.next.
func (a *lookahead) forbid() (started bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	started, a.allowed, a.started = a.started, false, false
	return started
}

// take returns the frame that was read ahead, or else reads the next frame itself.
func (a *lookahead) take() (frame, error) {
	if !a.forbid() {
		return a.read()
	}
	r := <-a.next
	return r.frame, r.err
}

// end waits for a read that has started, and drops its frame.
func (a *lookahead) end() {
	if a.forbid() {
		if r := <-a.next; r.err == nil {
			r.frame.done()
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer != nil {
		a.timer.Stop()
	}
}

// WakePoller lets an idle thread, if there is one, take over the Go runtime's network polling. A connection's goroutine
// calls it before long work. The goroutine may be running on the thread that polled last, and then no thread would poll
// until the runtime steps in after 10 ms.
func WakePoller() { runtime.Gosched() }

// movesRecords reports whether a request is a produce or a fetch.
func movesRecords(request []byte) bool {
	if len(request) < 2 {
		return false
	}
	key := kmsg.Key(binary.BigEndian.Uint16(request))
	return key == kmsg.Produce || key == kmsg.Fetch
}

// readOrCancel reads a frame. On failure it logs the cause and calls cancel, because no client is left to read the
// response to a waiting request.
func (c *Conn) readOrCancel(ctx context.Context, cancel context.CancelFunc) (frame, error) {
	f, err := c.readFrame(ctx)
	if err != nil {
		c.endedBecause(cmp.Or(ctx.Err(), err))
		cancel()
	}
	return f, err
}

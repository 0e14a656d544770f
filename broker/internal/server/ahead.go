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

// fewConnections is the number up to which lookaheads are timed by the beat. More at once would hold requests up.
const fewConnections = 128

// untilLook returns the time until a lookahead looks at its connection's request.
func (s *Server) untilLook() time.Duration {
	if s.Connections() > fewConnections {
		return beat.Period
	}
	return beat.Until(beat.Period)
}

// A lookahead reads a connection's next frame while a request is being answered, and so notices a client that
// leaves. Most produce and fetch requests go without: the second goroutine costs the wake-up of a thread, and
// leaves the frame in the cache of another processor.
type lookahead struct {
	read      func() (frame, error)
	untilLook func() time.Duration
	next      chan readResult

	mu      sync.Mutex
	allowed bool        // guarded by mu: the connection's own goroutine does not read
	started bool        // guarded by mu: next will get a result
	timer   *time.Timer // guarded by mu; nil: none runs
	newer   bool        // guarded by mu: a request has come since the timer was set
}

type readResult struct {
	frame frame
	err   error
}

func newLookahead(read func() (frame, error), untilLook func() time.Duration) *lookahead {
	return &lookahead{read: read, untilLook: untilLook, next: make(chan readResult, 1)}
}

// beside lets the next frame be read while request is answered: at once, or by the second look. A timer that runs
// is left alone, because setting one may wake a thread too.
func (a *lookahead) beside(request []byte) {
	if len(request) >= memory.LongFrame {
		WakePoller()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.allowed, a.newer = true, a.timer != nil
	if !movesRecords(request) {
		a.startLocked()
	} else if a.timer == nil {
		a.timer = time.AfterFunc(a.untilLook(), a.look)
	}
}

// look starts the read beside a request that has lasted since the timer was set.
func (a *lookahead) look() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.allowed && a.newer {
		a.newer = false
		a.timer.Reset(a.untilLook())
		return
	}
	a.timer = nil
	a.startLocked()
}

// startLocked starts the read, if that is allowed. take or end waits for it.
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

// forbid lets no read start any more, and reports whether one has. The caller must then receive from next.
func (a *lookahead) forbid() (started bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	started, a.allowed, a.started = a.started, false, false
	return started
}

// take returns the next frame: the one that was read ahead, or else it reads one.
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

// WakePoller has another thread watch the network, if one is idle. A connection's goroutine calls it before long work.
// It may run on the thread that has watched so far, and Go's runtime replaces that one only after 10 ms.
func WakePoller() { runtime.Gosched() }

// movesRecords reports whether a request is a produce or a fetch.
func movesRecords(request []byte) bool {
	if len(request) < 2 {
		return false
	}
	key := kmsg.Key(binary.BigEndian.Uint16(request))
	return key == kmsg.Produce || key == kmsg.Fetch
}

// readOrCancel reads a frame. If that fails it logs why, and calls cancel: nobody will read the answer to a request
// that waits.
func (c *Conn) readOrCancel(ctx context.Context, cancel context.CancelFunc) (frame, error) {
	f, err := c.readFrame(ctx)
	if err != nil {
		c.endedBecause(cmp.Or(ctx.Err(), err))
		cancel()
	}
	return f, err
}

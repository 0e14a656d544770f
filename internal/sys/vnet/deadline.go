// SPDX-License-Identifier: Apache-2.0

package vnet

import (
	"sync"
	"time"
)

// A deadline closes a channel when its time has passed. Moving the deadline also closes the current channel, so that
// waiters wake up and ask for the new one.
type deadline struct {
	mu    sync.Mutex
	at    time.Time
	timer *time.Timer
	ch    chan struct{} // nil until the method expired is called
	moved bool          // ch was closed because the deadline moved, not because it passed
}

// expired returns a channel that is closed once the deadline has passed, or
// moves.
func (d *deadline) expired() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ch == nil || d.moved {
		d.arm()
	}
	return d.ch
}

// passed reports whether the deadline has passed. A closed channel does not prove that, because moving the deadline
// closes it too.
func (d *deadline) passed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.at.IsZero() && !time.Now().Before(d.at)
}

// arm makes a new channel and a timer that closes it. d.mu is held.
func (d *deadline) arm() {
	ch := make(chan struct{})
	d.ch, d.moved = ch, false
	if d.at.IsZero() {
		return
	}
	left := time.Until(d.at)
	if left <= 0 {
		close(ch)
		return
	}
	d.timer = time.AfterFunc(left, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.ch == ch && !d.moved {
			close(ch)
		}
	})
}

// set moves the deadline; the zero time removes it.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	d.at = t
	if d.ch == nil || d.moved {
		return
	}
	select {
	case <-d.ch: // already expired, so there are no waiters
	default:
		close(d.ch)
	}
	d.moved = true
}

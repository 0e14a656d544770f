// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"time"

	"github.com/millrace/millrace/broker/internal/topics"
)

// park makes a fetch wait for records. It returns when enough bytes are readable, a partition is closed, ctx ends, or
// the client's maximum wait is over. The argument have is the number of bytes that the last read found.
func (f *fetchOp) park(ctx context.Context, have int) {
	w := f.waiter(have)
	if f.session != nil {
		f.session.idle.Notify(w)
	}
	f.watch(f.parts, w)
	defer f.each(func(p *fetchPart) { p.part.Unwatch(w) })
	timer := time.NewTimer(time.Duration(f.req.MaxWaitMillis) * time.Millisecond)
	defer timer.Stop()
	for {
		if f.watch(f.addChanged(), w); f.ready(w) {
			return
		}
		select {
		case <-w.Wake:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (f *fetchOp) waiter(have int) *topics.Waiter {
	if f.follower { // any update ends a follower's wait
		return topics.NewWaiter()
	}
	return topics.NewByteWaiter(int64(f.minBytes()-have), f.committed())
}

// watch registers w with each of parts.
func (f *fetchOp) watch(parts []fetchPart, w *topics.Waiter) {
	for i := range parts {
		p := &parts[i]
		if !f.follower {
			p.part.WatchBytes(w, p.visibleBytes)
			continue
		}
		if p.part.WatchLog(w); f.api.rack != "" {
			p.part.Watch(w)
		}
	}
}

// ready estimates whether the response should be sent now. It reads no log.
func (f *fetchOp) ready(w *topics.Waiter) bool {
	if !f.follower {
		return w.Satisfied()
	}
	for i := range f.parts {
		if p := &f.parts[i]; p.part.Gone() != nil || f.followerHasUpdate(p) {
			return true
		}
	}
	return false
}

// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"time"

	"github.com/millrace/millrace/broker/internal/topics"
)

// park waits until enough has become visible, something ends, or the client's
// patience does. have is the size of what the last read found.
func (f *fetching) park(ctx context.Context, have int) {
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

func (f *fetching) waiter(have int) *topics.Waiter {
	if f.follower { // any news end its wait
		return topics.NewWaiter()
	}
	return topics.NewByteWaiter(int64(f.minBytes()-have), f.committed())
}

// watch has parts wake w.
func (f *fetching) watch(parts []fetchPart, w *topics.Waiter) {
	for i := range parts {
		p := &parts[i]
		if !f.follower {
			p.part.WatchBytes(w, p.seen)
			continue
		}
		if p.part.WatchLog(w); f.api.rack != "" {
			p.part.Watch(w)
		}
	}
}

// ready estimates without reading whether the answer would be long enough.
func (f *fetching) ready(w *topics.Waiter) bool {
	if !f.follower {
		return w.Satisfied()
	}
	for i := range f.parts {
		if p := &f.parts[i]; p.part.Gone() != nil || f.followerHasNews(p) {
			return true
		}
	}
	return false
}

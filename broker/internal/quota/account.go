// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"container/list"
	"context"
	"time"
)

// An account is the token bucket of the clients that share a quota, and the queue of requests that wait for it.
type account struct {
	id accountID
	bucket
	queue  list.List // of *waiter, in the order of arrival
	queued float64   // the tokens that the waiters want
}

// backlog returns how long a request arriving now would wait.
func (a *account) backlog(now time.Time) time.Duration { return a.debt(now) + a.cost(a.queued) }

func (a *account) wakeFirst() {
	if e := a.queue.Front(); e != nil {
		e.Value.(*waiter).wakeUp()
	}
}

func (a *account) wakeAll() {
	for e := a.queue.Front(); e != nil; e = e.Next() {
		e.Value.(*waiter).wakeUp()
	}
}

// A claim is a request for tokens from an account.
type claim struct {
	kind   kind
	tokens int
	// A claim waits at most maxWait. That limit counts from claim.from, or from the end of the connection's throttle
	// time if that is later.
	from     time.Time
	maxWait  time.Duration
	maxAhead int // give up at once if this many requests are queued; 0 means no limit
}

// A waiter is a claim in a queue.
type waiter struct {
	claim
	account *account // nil if it is in no queue
	place   *list.Element
	wake    chan struct{} // buffered for one signal
}

func (w *waiter) wakeUp() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// moveTo removes w from its queue and appends it to the queue of a, unless a is nil.
func (w *waiter) moveTo(a *account) {
	if w.account == a {
		return
	}
	if old := w.account; old != nil {
		old.queue.Remove(w.place)
		old.queued -= float64(w.tokens)
		old.wakeFirst()
	}
	if w.account = a; a != nil {
		w.place = a.queue.PushBack(w)
		a.queued += float64(w.tokens)
	}
}

// await blocks until the claim is first in the queue and the account has no debt, then takes the tokens. It takes
// nothing and reports false if the claim times out or ctx ends first.
func (c *Client) await(ctx context.Context, cl claim) bool {
	if c.m.rate(cl.kind, c.identity) == 0 {
		return true
	}
	w := &waiter{claim: cl, wake: make(chan struct{}, 1)}
	for {
		c.m.mu.Lock()
		wait, served := c.try(time.Now(), w)
		done := wait <= 0 || ctx.Err() != nil
		if done {
			w.moveTo(nil)
		}
		c.m.mu.Unlock()
		if done {
			return served
		}
		select {
		case <-time.After(wait):
		case <-w.wake:
		case <-ctx.Done():
		}
	}
}

// try serves a waiter, or returns how long to wait before the next try. It looks up the account again each time,
// because the quotas may have changed. The caller holds the lock.
func (c *Client) try(now time.Time, w *waiter) (wait time.Duration, served bool) {
	a := c.m.account(now, w.kind, c.identity)
	if a == nil {
		return 0, true
	}
	if w.account == nil && w.maxAhead > 0 && a.queue.Len() >= w.maxAhead {
		return 0, false
	}
	w.moveTo(a)
	wait = max(w.from.Sub(now), c.conn.throttledUntil[w.kind].Sub(now)) + w.maxWait
	if a.queue.Front() != w.place {
		return wait, false
	}
	if debt := a.debt(now); debt > 0 {
		return min(wait, debt), false
	}
	a.take(now, float64(w.tokens))
	a.prepay(float64(w.tokens))
	return 0, true
}

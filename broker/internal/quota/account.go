// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"container/list"
	"context"
	"time"
)

// An account is the bucket of the clients that share a quota, and their requests that wait for it.
type account struct {
	id accountID
	bucket
	queue  list.List // of *waiter, in the order of arrival
	queued float64   // the tokens that the waiters want
}

// backlog returns how long a request that came now would wait.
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

// A claim is what a request wants of an account.
type claim struct {
	kind   kind
	tokens int
	// The request waits until from or until the end of its connection's throttle time, whichever is later, and
	// then for patience.
	from     time.Time
	patience time.Duration
	maxAhead int // it does not wait behind so many others; 0: any number
}

// A waiter is a claim in a queue.
type waiter struct {
	claim
	account *account // nil: it is in no queue
	place   *list.Element
	wake    chan struct{} // room for one signal
}

func (w *waiter) wakeUp() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// moveTo takes w out of its queue and puts it at the end of that of a, which may be nil.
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

// await blocks until it is the claim's turn and the account has no debt, and takes the tokens. It reports false,
// with nothing taken, if the claim's patience or ctx ends first.
func (c *Client) await(ctx context.Context, cl claim) bool {
	if c.m.rate(cl.kind, c.who) == 0 {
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

// try serves a waiter, or returns how long it waits before the next try. It finds the account anew, because
// the quotas may have changed. The caller holds the lock.
func (c *Client) try(now time.Time, w *waiter) (wait time.Duration, served bool) {
	a := c.m.account(now, w.kind, c.who)
	if a == nil {
		return 0, true
	}
	if w.account == nil && w.maxAhead > 0 && a.queue.Len() >= w.maxAhead {
		return 0, false
	}
	w.moveTo(a)
	wait = max(w.from.Sub(now), c.conn.told[w.kind].Sub(now)) + w.patience
	if a.queue.Front() != w.place {
		return wait, false
	}
	if debt := a.debt(now); debt > 0 {
		return min(wait, debt), false
	}
	a.take(now, float64(w.tokens))
	a.secure(float64(w.tokens))
	return 0, true
}

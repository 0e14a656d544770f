// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// The time limits of the two steps in which guests stop. Together they leave most of closeBound to the last commit.
const (
	requestsBound = 3 * time.Second  // for running requests, before their contexts end
	guestsBound   = 10 * time.Second // for all guests, after their contexts have ended
)

// guests owns the code that a program runs inside its instance: Config.OnStart, and the requests to its endpoints. They
// stop before the application does.
type guests struct {
	ctx      context.Context // of OnStart; the contexts of requests end with it
	cancel   context.CancelFunc
	stopApp  context.CancelFunc
	unwatch  func() bool
	requests activity
	onStart  activity

	mu  sync.Mutex
	err error // of OnStart
}

// newGuests returns the guests of an application that runs until stopApp ends the context running.
func newGuests(running context.Context, stopApp context.CancelFunc) *guests {
	g := &guests{stopApp: stopApp, unwatch: func() bool { return false }}
	g.ctx, g.cancel = context.WithCancel(running)
	return g
}

// run calls f in a new goroutine. A failure of f stops the application.
func (g *guests) run(f func(context.Context) error) {
	g.onStart.enter()
	go func() {
		defer g.onStart.leave()
		err := f(g.ctx)
		if err == nil || g.ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, http.ErrServerClosed)) {
			return
		}
		g.mu.Lock()
		g.err = fmt.Errorf("OnStart: %w", err)
		g.mu.Unlock()
		g.stopApp()
	}()
}

// serving wraps h so that its requests are guests.
func (g *guests) serving(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !g.requests.enter() {
			w.Header().Set("Retry-After", "1")
			http.Error(w, "the application is stopping", http.StatusServiceUnavailable)
			return
		}
		defer g.requests.leave()
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(g.ctx, cancel)()
		h.ServeHTTP(w, r.WithContext(ctx))
	})
}

// stopWith makes the end of ctx stop the guests, and then the application.
func (g *guests) stopWith(ctx context.Context) {
	g.unwatch = context.AfterFunc(ctx, func() {
		_ = g.stop(context.WithoutCancel(ctx)) // Instance.Close gets the error from its own call
		g.stopApp()
	})
}

// stop stops the guests and returns the error of OnStart. Several goroutines may call it.
func (g *guests) stop(ctx context.Context) error {
	grace, cancel := context.WithTimeout(ctx, requestsBound)
	defer cancel()
	g.requests.drain(grace)
	g.cancel()
	bounded, cancel := context.WithTimeout(ctx, guestsBound)
	defer cancel()
	var late []error
	if !g.requests.drain(bounded) {
		late = append(late, errors.New("an HTTP handler has not returned after its request's context ended"))
	}
	if !g.onStart.drain(bounded) {
		late = append(late, errors.New("OnStart has not returned after its context ended"))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(append(late, g.err)...)
}

// release frees the contexts, after the application has stopped.
func (g *guests) release() {
	g.unwatch()
	g.stopApp()
}

// An activity counts running calls. Unlike a sync.WaitGroup, it can reject new ones, and a wait for it can time out.
type activity struct {
	mu      sync.Mutex
	running int
	drained chan struct{} // nil until drain is called; closed when no call is left
}

// enter counts a call, or returns false if drain has been called.
func (a *activity) enter() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.drained == nil {
		a.running++
	}
	return a.drained == nil
}

func (a *activity) leave() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running--; a.running == 0 && a.drained != nil {
		close(a.drained)
	}
}

// drain rejects new calls, and reports whether the running ones have ended before ctx.
func (a *activity) drain(ctx context.Context) bool {
	a.mu.Lock()
	if a.drained == nil {
		a.drained = make(chan struct{})
	}
	idle, drained := a.running == 0, a.drained
	a.mu.Unlock()
	if idle {
		return true
	}
	select {
	case <-drained:
		return true
	case <-ctx.Done():
		return false
	}
}

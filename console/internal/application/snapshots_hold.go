// SPDX-License-Identifier: Apache-2.0

package application

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
)

// HoldPath is the endpoint that makes this instance stand still for a savepoint.
const HoldPath = "/api/instance/hold"

// Hold makes the instance commit and stand still until the client disconnects, or for the time that the client asks
// for.
func (s *Snapshots) Hold(w http.ResponseWriter, r *http.Request) {
	limit, err := time.ParseDuration(r.URL.Query().Get("for"))
	if err != nil || limit <= 0 || limit > engine.MaxHold {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", fmt.Errorf("parameter for: want a duration of at most %s", engine.MaxHold)))
		return
	}
	release, err := s.holds.admit()
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusTooManyRequests, "too-many-pauses", err))
		return
	}
	defer release()
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	watching.Go(func() {
		select {
		case <-s.ending:
			cancel()
		case <-ctx.Done():
		}
	})
	var events *reply.Events
	err = instance.Of(s.app).Engine.Hold(ctx, func(held engine.Held) {
		if events = reply.NewEvents(w); events.Send("held", held) != nil {
			cancel()
		}
	})
	if events == nil {
		reply.Fail(w, reply.NewProblem(http.StatusServiceUnavailable, "unavailable", fmt.Errorf("pause for a savepoint: %w", err)))
		return
	}
	events.Close()
}

// A holdLimit admits one hold at a time, and lets the instance work for twice as long afterwards. Holds need no option,
// so clients must not be able to stop the application with them.
type holdLimit struct {
	mu   sync.Mutex
	held bool
	next time.Time
}

// admit starts a hold, which release ends.
func (l *holdLimit) admit() (release func(), _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	began := time.Now()
	if l.held || began.Before(l.next) {
		return nil, errors.New("the instance is paused for another savepoint, or has just been")
	}
	l.held = true
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.held, l.next = false, time.Now().Add(2*time.Since(began))
	}, nil
}

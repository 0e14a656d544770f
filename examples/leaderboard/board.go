// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/query"
)

// top is how many players the board shows.
const top = 10

// A place is a player on the board.
type place struct {
	Player string `json:"player"`
	Points int64  `json:"points"`
}

// A board holds the best players, and notifies its watchers of each change.
type board struct {
	mu      sync.Mutex
	best    []place
	changed chan struct{} // closed at the next change
}

func newBoard() *board { return &board{changed: make(chan struct{})} }

// follow keeps the board up to date until ctx ends. Totals only grow, so a player can enter the board only through a
// change of their own total. The board therefore need not remember the other players.
func (b *board) follow(ctx context.Context, totals query.Rows[string, int64]) error {
	for ctx.Err() == nil {
		for change, err := range totals.Watch(ctx, opt.None[string](), opt.None[string]()) {
			if errors.Is(err, query.ErrBrokenOff) { // a task moved while the rows were read: start over
				break
			}
			if err != nil && ctx.Err() == nil {
				return err
			}
			if err == nil {
				b.set(place{change.Key, change.Value})
			}
		}
	}
	return nil
}

func (b *board) set(p place) {
	b.mu.Lock()
	defer b.mu.Unlock()
	best := slices.DeleteFunc(slices.Clone(b.best), func(q place) bool { return q.Player == p.Player })
	best = append(best, p)
	slices.SortFunc(best, func(p, q place) int {
		return cmp.Or(cmp.Compare(q.Points, p.Points), cmp.Compare(p.Player, q.Player))
	})
	best = best[:min(top, len(best))]
	if slices.Equal(best, b.best) {
		return
	}
	b.best = best
	close(b.changed)
	b.changed = make(chan struct{})
}

func (b *board) now() ([]place, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.best, b.changed
}

// serve sends the board, and then each change of it, as server-sent events.
func (b *board) serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // otherwise the browser reconnects once a minute
	for {
		best, changed := b.now()
		text, err := json.Marshal(best)
		if err == nil {
			_, err = fmt.Fprintf(w, "data: %s\n\n", text)
		}
		if err == nil {
			err = http.NewResponseController(w).Flush()
		}
		if err != nil {
			return // the browser has disconnected
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

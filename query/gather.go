// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"slices"
	"sync"
)

// A gatherer makes one request for the items of many callers: a request costs far more than an item. While requests of
// a line are under way, its next items wait and then go together. So the request for an item begins after it was added.
type gatherer[Line comparable, Item any] struct {
	source *source
	ask    func(context.Context, Line, []*Item) error // writes the answers into the items

	mu    sync.Mutex
	lines map[Line]*line[Item]
}

type line[Item any] struct {
	waiting []*ticket[Item]
	asking  int // requests under way
}

const (
	askingAtOnce = 2   // requests of a line
	itemsAtOnce  = 500 // in a request
)

// A ticket is an item that somebody waits for. It has its answer when done is closed.
type ticket[Item any] struct {
	item Item
	line *line[Item]
	err  error
	done chan struct{}
}

func newGatherer[Line comparable, Item any](s *source, ask func(context.Context, Line, []*Item) error) *gatherer[Line, Item] {
	return &gatherer[Line, Item]{source: s, ask: ask, lines: map[Line]*line[Item]{}}
}

// add has an item asked for soon. The caller must wait for the ticket.
func (g *gatherer[Line, Item]) add(name Line, item Item) *ticket[Item] {
	t := &ticket[Item]{item: item, done: make(chan struct{})}
	g.mu.Lock()
	defer g.mu.Unlock()
	at := g.lines[name]
	if at == nil {
		at = &line[Item]{}
		g.lines[name] = at
	}
	t.line, at.waiting = at, append(at.waiting, t)
	if at.asking < askingAtOnce && g.source.beside(func(ctx context.Context) { g.serve(ctx, name, at) }) {
		at.asking++
	}
	return t
}

// wait returns the item with its answer. A ticket that is given up leaves its line, so that tickets do not pile up
// behind requests that hang.
func (g *gatherer[Line, Item]) wait(ctx context.Context, t *ticket[Item]) (none Item, err error) {
	select {
	case <-t.done:
		return t.item, t.err
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-g.source.app.Done():
		err = g.source.ended()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(t.line.waiting, t); i >= 0 {
		t.line.waiting = slices.Delete(t.line.waiting, i, i+1)
	}
	return none, err
}

// serve asks for what waits in a line until there is nothing.
func (g *gatherer[Line, Item]) serve(ctx context.Context, name Line, at *line[Item]) {
	var items []*Item
	for tickets := g.next(name, at); len(tickets) > 0; tickets = g.next(name, at) {
		items = items[:0]
		for _, t := range tickets {
			items = append(items, &t.item)
		}
		err := g.ask(ctx, name, items)
		if err != nil && ctx.Err() != nil {
			err = g.source.ended()
		}
		for _, t := range tickets {
			t.err = err
			close(t.done)
		}
	}
}

// next takes the tickets of a request. If there are none, the caller must end.
func (g *gatherer[Line, Item]) next(name Line, at *line[Item]) []*ticket[Item] {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := min(len(at.waiting), itemsAtOnce)
	tickets := at.waiting[:n:n]
	if at.waiting = at.waiting[n:]; n == 0 {
		if at.asking--; at.asking == 0 {
			delete(g.lines, name)
		}
	}
	return tickets
}

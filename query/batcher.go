// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"slices"
	"sync"
)

// A batcher combines the items of many callers into one request, because a request costs far more than an item. Items
// with the same Key share a queue. While a queue has maxInFlight requests in flight, new items wait and are then sent
// together. An item never joins a request that began before the item was added.
type batcher[Key comparable, Item any] struct {
	source *source
	send   func(context.Context, Key, []*Item) error // writes the results into the items

	mu     sync.Mutex
	queues map[Key]*batchQueue[Item]
}

type batchQueue[Item any] struct {
	waiting  []*ticket[Item]
	inFlight int // number of requests
}

const (
	maxInFlight   = 2   // requests per queue
	maxBatchItems = 500 // items per request
)

// A ticket is an item that a caller waits for. The item holds its result once done is closed.
type ticket[Item any] struct {
	item  Item
	queue *batchQueue[Item]
	err   error
	done  chan struct{}
}

func newBatcher[Key comparable, Item any](s *source, send func(context.Context, Key, []*Item) error) *batcher[Key, Item] {
	return &batcher[Key, Item]{source: s, send: send, queues: map[Key]*batchQueue[Item]{}}
}

// add queues an item for the next request. The caller must wait for the ticket.
func (b *batcher[Key, Item]) add(key Key, item Item) *ticket[Item] {
	t := &ticket[Item]{item: item, done: make(chan struct{})}
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[key]
	if q == nil {
		q = &batchQueue[Item]{}
		b.queues[key] = q
	}
	t.queue, q.waiting = q, append(q.waiting, t)
	if q.inFlight < maxInFlight && b.source.spawn(func(ctx context.Context) { b.serve(ctx, key, q) }) {
		q.inFlight++
	}
	return t
}

// wait returns the item with its result. An abandoned ticket is removed from its queue, so that tickets do not pile up
// behind requests that hang.
func (b *batcher[Key, Item]) wait(ctx context.Context, t *ticket[Item]) (none Item, err error) {
	select {
	case <-t.done:
		return t.item, t.err
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-b.source.app.Done():
		err = b.source.ended()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(t.queue.waiting, t); i >= 0 {
		t.queue.waiting = slices.Delete(t.queue.waiting, i, i+1)
	}
	return none, err
}

// serve sends requests for the items in a queue until it is empty.
func (b *batcher[Key, Item]) serve(ctx context.Context, key Key, q *batchQueue[Item]) {
	var items []*Item
	for tickets := b.next(key, q); len(tickets) > 0; tickets = b.next(key, q) {
		items = items[:0]
		for _, t := range tickets {
			items = append(items, &t.item)
		}
		err := b.send(ctx, key, items)
		if err != nil && ctx.Err() != nil {
			err = b.source.ended()
		}
		for _, t := range tickets {
			t.err = err
			close(t.done)
		}
	}
}

// next takes the tickets for one request. If it returns none, the calling goroutine must exit.
func (b *batcher[Key, Item]) next(key Key, q *batchQueue[Item]) []*ticket[Item] {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := min(len(q.waiting), maxBatchItems)
	tickets := q.waiting[:n:n]
	if q.waiting = q.waiting[n:]; n == 0 {
		if q.inFlight--; q.inFlight == 0 {
			delete(b.queues, key)
		}
	}
	return tickets
}

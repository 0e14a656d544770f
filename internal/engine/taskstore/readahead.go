// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"context"
	"sync"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// An ahead reads a log one piece ahead: the next one is fetched and decoded while
// who has the last one works on it. So two of them are in memory at a time.
type ReadAhead struct {
	chunks chan chunk
	stop   context.CancelFunc
	reads  sync.WaitGroup
}

// A piece is what one call of a reader gave.
type chunk struct {
	recs []plan.Raw
	next kafkaio.Position
	err  error
}

// readAhead begins to read r. The ahead is to be closed.
func NewReadAhead(ctx context.Context, r kafkaio.Reader) *ReadAhead {
	ctx, stop := context.WithCancel(ctx)
	a := &ReadAhead{chunks: make(chan chunk), stop: stop}
	a.reads.Go(func() {
		for {
			var p chunk
			p.recs, p.next, p.err = r.Next(ctx)
			select {
			case a.chunks <- p:
			case <-ctx.Done():
				return
			}
			if p.err != nil {
				return
			}
		}
	})
	return a
}

// next is [kafkaio.Reader.Next]. After an error it is not called again.
func (a *ReadAhead) Next(ctx context.Context) ([]plan.Raw, kafkaio.Position, error) {
	select {
	case p := <-a.chunks:
		return p.recs, p.next, p.err
	case <-ctx.Done():
		return nil, kafkaio.Position{}, ctx.Err()
	}
}

// close ends the reading, and waits for it.
func (a *ReadAhead) Close() {
	a.stop()
	a.reads.Wait()
}

// A short log takes little but its round trips, so some are read before their turn.
const maxEarlyReads, ShortLog = 8, 10_000

// aheads are the readers of logs that are applied one after the other: a task's changelogs, or the partitions of a global table.
type ReadAheadQueue struct {
	Count   int
	Offsets func(i int) int64 // that are to be read
	Open    func(i int) *ReadAhead

	opened  int
	waiting []*ReadAhead
}

// next returns the reader of the next log, which the caller closes.
func (q *ReadAheadQueue) Next() *ReadAhead {
	for len(q.waiting) == 0 || q.opened < q.Count && len(q.waiting) <= maxEarlyReads && q.Offsets(q.opened) <= ShortLog {
		q.waiting = append(q.waiting, q.Open(q.opened))
		q.opened++
	}
	a := q.waiting[0]
	q.waiting = q.waiting[1:]
	return a
}

// close ends those that next has not returned.
func (q *ReadAheadQueue) Close() {
	for _, a := range q.waiting {
		a.Close()
	}
}

// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"context"
	"sync"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A ReadAhead reads a log one chunk ahead: it fetches and decodes the next chunk while the caller works on the current
// one. So two chunks are in memory at a time.
type ReadAhead struct {
	chunks chan chunk
	stop   context.CancelFunc
	reads  sync.WaitGroup
}

// A chunk is the result of one call of a reader.
type chunk struct {
	recs []plan.Raw
	next kafkaio.Position
	err  error
}

// NewReadAhead starts reading r. The caller must call Close.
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

// Next implements [kafkaio.Reader]. It must not be called again after an error.
func (a *ReadAhead) Next(ctx context.Context) ([]plan.Raw, kafkaio.Position, error) {
	select {
	case p := <-a.chunks:
		return p.recs, p.next, p.err
	case <-ctx.Done():
		return nil, kafkaio.Position{}, ctx.Err()
	}
}

// Close stops the reading goroutine and waits for it.
func (a *ReadAhead) Close() {
	a.stop()
	a.reads.Wait()
}

// ShortLog is the most offsets to read for which a log counts as short. Reading such a log takes little longer than the
// network round trips.
const ShortLog = 10_000

// maxEarlyReads is how many short logs a ReadAheadQueue starts to read before their turn.
const maxEarlyReads = 8

// A ReadAheadQueue supplies the readers for a list of logs that are applied one after another: a task's changelogs, or
// the partitions of a global table. It starts reading short logs before their turn. Count is the number of logs.
type ReadAheadQueue struct {
	Count   int
	Offsets func(i int) int64 // the number of offsets to read from log i
	Open    func(i int) *ReadAhead

	opened  int
	waiting []*ReadAhead
}

// Next returns the reader of the next log. The caller closes it.
func (q *ReadAheadQueue) Next() *ReadAhead {
	for len(q.waiting) == 0 || q.opened < q.Count && len(q.waiting) <= maxEarlyReads && q.Offsets(q.opened) <= ShortLog {
		q.waiting = append(q.waiting, q.Open(q.opened))
		q.opened++
	}
	a := q.waiting[0]
	q.waiting = q.waiting[1:]
	return a
}

// Close closes the readers that were started early and that Next has not returned.
func (q *ReadAheadQueue) Close() {
	for _, a := range q.waiting {
		a.Close()
	}
}

// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"io"
	"sync"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// An ahead reads a log one piece ahead: the next one is fetched and decoded while
// who has the last one works on it. So two of them are in memory at a time.
type ahead struct {
	pieces chan piece
	stop   context.CancelFunc
	reads  sync.WaitGroup
}

// A piece is what one call of a reader gave.
type piece struct {
	recs []plan.Raw
	next kafkaio.Position
	err  error
}

// readAhead begins to read r. The ahead is to be closed.
func readAhead(ctx context.Context, r kafkaio.Reader) *ahead {
	ctx, stop := context.WithCancel(ctx)
	a := &ahead{pieces: make(chan piece), stop: stop}
	a.reads.Go(func() {
		for {
			var p piece
			p.recs, p.next, p.err = r.Next(ctx)
			select {
			case a.pieces <- p:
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
func (a *ahead) next(ctx context.Context) ([]plan.Raw, kafkaio.Position, error) {
	select {
	case p := <-a.pieces:
		return p.recs, p.next, p.err
	case <-ctx.Done():
		return nil, kafkaio.Position{}, ctx.Err()
	}
}

// close ends the reading, and waits for it.
func (a *ahead) close() {
	a.stop()
	a.reads.Wait()
}

// A short log takes little but its round trips, so some are read before their turn.
const mostEarly, shortOffsets = 8, 10_000

// aheads are the readers of logs that are applied one after the other: a task's changelogs, or the partitions of a global table.
type aheads struct {
	count   int
	offsets func(i int) int64 // that are to be read
	open    func(i int) *ahead

	opened  int
	waiting []*ahead
}

// next returns the reader of the next log, which the caller closes.
func (as *aheads) next() *ahead {
	for len(as.waiting) == 0 || as.opened < as.count && len(as.waiting) <= mostEarly && as.offsets(as.opened) <= shortOffsets {
		as.waiting = append(as.waiting, as.open(as.opened))
		as.opened++
	}
	a := as.waiting[0]
	as.waiting = as.waiting[1:]
	return a
}

// close ends those that next has not returned.
func (as *aheads) close() {
	for _, a := range as.waiting {
		a.close()
	}
}

// A boundedReader ends with the piece that reaches an offset. An ahead then takes nothing from a reader that is used again later.
type boundedReader struct {
	reader kafkaio.Reader
	next   kafkaio.Position
	end    int64
}

// Next implements [kafkaio.Reader].
func (b *boundedReader) Next(ctx context.Context) (recs []plan.Raw, _ kafkaio.Position, err error) {
	if b.next.Offset >= b.end {
		return nil, b.next, io.EOF
	}
	recs, b.next, err = b.reader.Next(ctx)
	return recs, b.next, err
}

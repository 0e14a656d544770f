// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A supply is an input as the worker sees it, which passes all inputs of a task several times for each slice.
type supply struct {
	*progress
	part   kafkaio.Partition
	inTask task.Input
}

// supplies returns those of all inputs of a task that its worker has.
func (s *slot) supplies() []supply {
	if ins := s.inputs(); len(s.supplied) != len(ins) { // inputs are only added
		s.supplied = make([]supply, 0, len(ins))
		for p, in := range ins {
			s.supplied = append(s.supplied, supply{in, p, s.task.Input(p.Topic)})
		}
	}
	return s.supplied
}

// notePositions notes how far a task has come, and releases the batches that it has ended. It reports whether there was one.
func (w *worker) notePositions(s *slot) (ended bool) {
	for _, in := range s.supplies() {
		if b := in.given; b.Records != nil && in.inTask.Pending() == 0 {
			ended = true
			in.queue.done(b.Bytes)
			in.given = kafkaio.Batch{}
			if at := in.inTask.Read(); b.Next > at {
				s.task.Pass(in.part.Topic, at, task.Position{Offset: b.Next, Epoch: b.Epoch})
			}
			if s.pool == nil { // else records that wait for calls point into the batch
				w.app.member.Recycle(b.Records)
			}
			if !s.task.KeepsBytes(in.part.Topic) {
				b.Loan.Return()
			}
		}
		if at := in.inTask.Position(); at >= 0 && at != in.position.Load() && !s.task.Unfinished() {
			in.position.Store(at)
		}
	}
	return ended
}

// refill gives the task the next batch of each input that it has nothing of.
func (w *worker) refill(s *slot) {
	for _, in := range s.supplies() {
		if !in.inTask.Wants() {
			continue
		}
		behind := in.fetched.Load() < in.end.Load() // before the queue: a batch counts as fetched once it is there
		if in.gated() {
			s.task.Behind(in.part.Topic, true)
			continue
		}
		b, err := in.queue.take()
		if err != nil {
			w.app.fail(err)
			return
		}
		if b.Records == nil {
			s.task.Behind(in.part.Topic, behind)
			continue
		}
		in.given = b
		if err := s.task.Offer(in.part.Topic, b.Records); err != nil {
			w.failed(err)
			return
		}
		if s.sorts {
			s.task.Seen(in.part.Topic, in.seen(b.Records, w.app.uptime()))
		}
		if in.inTask.BorrowsHeaders() { // the next piece is decoded when this one is processed
			b.More.LendHeaders()
		}
		s.task.Foresee(in.part.Topic, in.queue)
		s.fetchSchemas(in.part.Topic)
	}
}

func (w *worker) refillable(s *slot) bool {
	for _, in := range s.supplies() {
		if !in.inTask.Wants() {
			continue
		}
		if empty, _ := in.queue.empty(); !empty && !in.gated() {
			return true
		}
	}
	return false
}

// pending returns the number of records that the task was offered and has not processed.
func (s *slot) pending() (n int) {
	for _, in := range s.supplies() {
		n += in.inTask.Pending() + in.inTask.Buffered()
	}
	return n
}

// behind reports whether there is more for a task than it was offered.
func (s *slot) behind() bool {
	for _, in := range s.inputs() {
		if empty, _ := in.queue.empty(); !empty || in.fetched.Load() < in.end.Load() {
			return true
		}
	}
	return false
}

// seen returns when records were first known to be on the broker. A fetch tells of all records up to the partition's end.
func (in *progress) seen(records []plan.Raw, now int64) int64 {
	if next := records[len(records)-1].Offset + 1; next > in.seenEnd {
		in.seenEnd, in.seenAt = max(next, in.end.Load()), now
	}
	return in.seenAt
}

// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// A queue holds what was fetched of an input and not yet given to its task.
type queue struct {
	backpressure *backpressure
	memory       *memory
	member       pauser
	input        kafkaio.Partition
	limit        int64

	mu      sync.Mutex
	batches []kafkaio.Batch
	bytes   int64
	full    bool // bytes have reached the limit: counted in pressure
	paused  bool
	closed  bool
}

// pauser is what a queue does to its inputs: the group member.
type pauser interface {
	Pause(parts ...kafkaio.Partition)
	Resume(parts ...kafkaio.Partition)
}

// push adds a batch, unless the queue is closed.
func (q *queue) push(b kafkaio.Batch) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	q.batches = append(q.batches, b)
	q.add(b.Bytes)
	return true
}

// take gives the next decoded records, none if the queue is empty. A batch stays in the queue until its last piece is
// taken, and only that one has its Next and Bytes. Each has a share of its Loan. The records of More come with later calls.
func (q *queue) take() (kafkaio.Batch, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.batches) > 0 {
		head := &q.batches[0]
		records := head.Records
		if head.Records = nil; records == nil {
			var err error
			if records, err = head.More.Next(); err != nil {
				q.drop() // nothing may be processed behind the gap
				return kafkaio.Batch{}, fmt.Errorf("fetch %s: %w", q.input, err)
			}
		}
		if !head.More.Empty() {
			return kafkaio.Batch{Records: records, More: head.More, Loan: head.Loan.Share()}, nil
		}
		b := *head
		*head, q.batches = kafkaio.Batch{}, q.batches[1:]
		if b.Records = records; len(records) > 0 {
			return b, nil
		}
		q.release(b.Bytes)
	}
	return kafkaio.Batch{}, nil
}

// firstEnd returns the offset behind the first batch, 0 if there is none.
func (q *queue) firstEnd() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batches) == 0 {
		return 0
	}
	return q.batches[0].Next
}

// Keys yields the keys of the records that take will give. Only the goroutine that takes may call it.
func (q *queue) Keys(yield func(key []byte) bool) {
	q.mu.Lock()
	batches := q.batches // only take changes its elements
	q.mu.Unlock()
	for _, b := range batches {
		for i := range b.Records {
			if !yield(b.Records[i].Key) {
				return
			}
		}
		if !b.More.Keys(yield) {
			return
		}
	}
}

// done says that a batch of n bytes is processed. Pause and Resume are called
// under the lock, in the order of what they answer to: they only take the
// client's short lock.
func (q *queue) done(n int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.release(n)
}

func (q *queue) release(n int64) {
	q.add(-n)
	if q.paused && q.bytes <= q.limit/2 && !q.closed {
		q.paused = false
		q.member.Resume(q.input)
	}
}

// pauseIfFull pauses the input of a queue that is full.
func (q *queue) pauseIfFull() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.full || q.paused || q.closed {
		return
	}
	q.paused = true
	q.setFull(false) // it keeps nobody waiting now
	q.member.Pause(q.input)
}

// empty tells whether nothing is in it, and whether its input is paused.
func (q *queue) empty() (empty, paused bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.batches) == 0, q.paused
}

// close drops what is in it and takes no more.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.drop()
}

func (q *queue) drop() {
	q.closed = true
	q.batches = nil
	q.memory.queued.Add(-q.bytes)
	q.bytes = 0
	q.setFull(false)
}

func (q *queue) add(n int64) {
	if q.closed {
		return
	}
	q.bytes += n
	q.memory.queued.Add(n)
	q.setFull(q.bytes >= q.limit && !q.paused && !q.closed)
}

func (q *queue) setFull(full bool) {
	if full != q.full {
		q.full = full
		q.backpressure.count(full)
	}
}

// backpressureWait is how long the fetch loop waits for full queues before it pauses their
// inputs and goes on with the others.
const backpressureWait = 50 * time.Millisecond

// backpressure is how many queues are full. While any is, the fetch loop polls no
// more for a moment: whatever is behind in all its tasks is best slowed down so,
// since the client throws away what it has fetched of an input that is paused.
type backpressure struct {
	mu   sync.Mutex
	full int
	wake chan struct{} // capacity 1: full went down to none
}

func newBackpressure() *backpressure { return &backpressure{wake: make(chan struct{}, 1)} }

func (p *backpressure) count(full bool) {
	p.mu.Lock()
	if full {
		p.full++
	} else {
		p.full--
	}
	none := p.full == 0
	p.mu.Unlock()
	if none {
		signal(p.wake)
	}
}

func (p *backpressure) any() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.full > 0
}

// wait waits until no queue is full. false: some still are.
func (p *backpressure) wait(ctx context.Context) bool {
	if !p.any() {
		return true
	}
	t := time.NewTimer(backpressureWait)
	defer t.Stop()
	for p.any() {
		select {
		case <-p.wake:
		case <-t.C:
			return false
		case <-ctx.Done():
			return true
		}
	}
	return true
}

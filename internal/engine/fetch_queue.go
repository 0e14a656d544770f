// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// A queue holds the fetched batches of one input until its task takes them.
type queue struct {
	backpressure *backpressure
	memory       *memory
	member       pauser
	input        kafkaio.Partition
	limit        int64

	mu      sync.Mutex
	batches []kafkaio.Batch
	bytes   int64
	full    bool // the queue has reached its limit, and backpressure counts it
	paused  bool
	closed  bool
}

// A pauser is the part of the group member that a queue uses.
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

// take returns the next chunk of decoded records, or no records if the queue is empty. A large batch takes several
// calls, and only its last chunk carries the batch's Next and Bytes. Each chunk holds a reference to the fetch buffer.
func (q *queue) take() (kafkaio.Batch, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.batches) > 0 {
		head := &q.batches[0]
		records := head.Records
		if head.Records = nil; records == nil {
			var err error
			if records, err = head.More.Next(); err != nil {
				q.drop() // processing later batches would skip the corrupt records
				return kafkaio.Batch{}, fmt.Errorf("fetch %s: %w", q.input, err)
			}
		}
		if !head.More.Empty() {
			return kafkaio.Batch{Records: records, More: head.More, Buffer: head.Buffer.Share()}, nil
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

// firstEnd returns the offset after the first batch, or 0 if the queue is empty.
func (q *queue) firstEnd() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batches) == 0 {
		return 0
	}
	return q.batches[0].Next
}

// Keys yields the keys of the records that take will return. Only the goroutine that calls take may call it.
func (q *queue) Keys(yield func(key []byte) bool) {
	q.mu.Lock()
	batches := q.batches // no copy is needed, because only take changes the elements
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

// done releases n bytes after a batch is processed, and may resume the input. The queue calls Pause and Resume under
// its lock, to keep the calls in order. That is safe because they never block for long.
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
	q.setFull(false) // the fetch loop need not wait for a paused queue
	q.member.Pause(q.input)
}

// empty reports whether the queue is empty, and whether its input is paused.
func (q *queue) empty() (empty, paused bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.batches) == 0, q.paused
}

// close drops the queued batches and rejects further ones.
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

// backpressureWait is how long the fetch loop waits for full queues before it pauses their inputs.
const backpressureWait = 50 * time.Millisecond

// backpressure counts the full queues. While there are any, the fetch loop briefly stops polling. If all tasks are
// behind, that is cheaper than pausing inputs, because the client may have to discard the records that it has
// prefetched for a paused partition.
type backpressure struct {
	mu   sync.Mutex
	full int
	wake chan struct{} // capacity 1: full has dropped to zero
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

// wait waits until no queue is full. It reports false if some are still full after backpressureWait.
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

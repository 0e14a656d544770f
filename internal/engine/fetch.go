// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// fetch moves batches from the member to the tasks' queues. It gives full queues a
// moment, then pauses their inputs: one task that is slow holds no other up.
func (a *App) fetch(ctx context.Context) {
	for {
		if !a.pressure.ease(ctx) {
			a.mu.Lock()
			for _, s := range a.slots {
				s.holdFull()
			}
			a.mu.Unlock()
		}
		batches, err := a.poll(ctx)
		if ctx.Err() != nil {
			a.member.Delivered()
			return
		}
		for i := range batches {
			a.deliver(batches[i])
		}
		a.seek()
		a.member.Delivered()
		if err != nil {
			a.fail(err)
			return
		}
	}
}

// holdFull pauses the inputs whose queues are full, so that the fetch loop does not wait for them.
func (s *slot) holdFull() {
	for _, in := range s.inputs() {
		in.queue.hold()
	}
}

// poll is the member's, until there is something to seek.
func (a *App) poll(ctx context.Context) ([]kafkaio.Batch, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.mu.Lock()
	a.poke = cancel
	if len(a.seeks) > 0 {
		cancel()
	}
	a.mu.Unlock()
	batches, err := a.member.Poll(ctx)
	if ctx.Err() != nil {
		err = nil
	}
	return batches, err
}

func (a *App) deliver(b kafkaio.Batch) {
	a.mu.Lock()
	s := a.owners[b.Partition]
	stale := s != nil && s.rewinding
	a.mu.Unlock()
	if s == nil || stale {
		return
	}
	in := s.inputs()[b.Partition]
	if in == nil {
		return
	}
	a.noteWitness(in, &b) // before the worker has the batch
	if in.queue.push(b) {
		in.end.Store(b.End)
		in.fetched.Store(b.Next)
		in.requestRounds(b.Next)
		s.offer()
		a.warnOfLargeBatches(b)
	}
}

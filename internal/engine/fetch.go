// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// A fetcher runs the fetch loop of an instance.
type fetcher struct {
	app          *App
	backpressure *backpressure

	// Guarded by App.mu.
	seeks     []*assignedTask    // restarted tasks whose inputs must be rewound
	interrupt context.CancelFunc // ends the current poll, so that the loop handles seeks
}

// run moves batches from the group member to the tasks' queues. It waits briefly for full queues and then pauses their
// inputs, so that one slow task does not hold up the others.
func (f *fetcher) run(ctx context.Context) {
	a := f.app
	for {
		if !f.backpressure.wait(ctx) {
			a.mu.Lock()
			for _, t := range a.tasks.byID {
				t.pauseFull()
			}
			a.mu.Unlock()
		}
		batches, err := f.poll(ctx)
		if ctx.Err() != nil {
			a.member.Delivered()
			return
		}
		for i := range batches {
			f.deliver(batches[i])
		}
		f.seek()
		a.member.Delivered()
		if err != nil {
			a.fail(err)
			return
		}
	}
}

// pauseFull pauses the inputs whose queues are full, so that the fetch loop does not wait for them.
func (t *assignedTask) pauseFull() {
	for _, in := range t.inputs() {
		in.queue.pauseIfFull()
	}
}

// poll polls the group member. It returns early when a seek is requested.
func (f *fetcher) poll(ctx context.Context) ([]kafkaio.Batch, error) {
	a := f.app
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.mu.Lock()
	f.interrupt = cancel
	if len(f.seeks) > 0 {
		cancel()
	}
	a.mu.Unlock()
	batches, err := a.member.Poll(ctx)
	if ctx.Err() != nil {
		err = nil
	}
	return batches, err
}

func (f *fetcher) deliver(b kafkaio.Batch) {
	a := f.app
	a.mu.Lock()
	t := a.tasks.owners[b.Partition]
	stale := t != nil && t.rewinding
	a.mu.Unlock()
	if t == nil || stale {
		return
	}
	in := t.inputs()[b.Partition]
	if in == nil {
		return
	}
	f.noteWitness(in, &b) // must come before the worker can use the batch
	if in.queue.push(b) {
		in.end.Store(b.End)
		in.fetched.Store(b.Next)
		in.requestRounds(b.Next)
		t.schedule()
		a.memory.warnOfLargeBatches(b)
	}
}

// rewind makes the fetch loop seek the inputs of a restarted task to the task's positions, and waits for that.
func (f *fetcher) rewind(t *assignedTask) error {
	f.app.mu.Lock()
	f.seeks = append(f.seeks, t)
	if f.interrupt != nil {
		f.interrupt()
	}
	f.app.mu.Unlock()
	select {
	case <-t.rewound:
		return nil
	case <-t.ctx.Done():
		return t.ctx.Err()
	}
}

// seek performs the seeks that rewind has requested. At this point of the fetch loop, all earlier batches are delivered
// and no partition can be revoked.
func (f *fetcher) seek() {
	a := f.app
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range f.seeks {
		to := map[kafkaio.Partition]int64{}
		for p, in := range t.inputs() {
			if a.tasks.owners[p] == t {
				to[p] = in.position.Load()
			}
		}
		a.member.Seek(to)
		t.rewinding = false
		close(t.rewound)
	}
	f.seeks = nil
}

// noteWitness records the offset and checksum of a fetched record if its topic has no id. With these, readWitnesses can
// detect that the topic was recreated.
func (f *fetcher) noteWitness(in *inputState, b *kafkaio.Batch) {
	if len(b.Records) > 0 && !f.app.topics.Load().Topics[b.Partition.Topic].HasID() {
		w := kafkaio.WitnessOf(&b.Records[0])
		in.witness.Store(&w)
		f.app.watcher.witnesses.note(b.Partition, w)
	}
}

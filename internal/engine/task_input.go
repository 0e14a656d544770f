// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A taskInput is one input partition of a task, with its state in the engine and in package task. The worker visits all
// inputs of a task very often, so it keeps them in a list instead of looking them up.
type taskInput struct {
	*inputState
	part  kafkaio.Partition
	input task.Input
}

// taskInputs returns all inputs of the task. Only its worker may call it.
func (t *assignedTask) taskInputs() []taskInput {
	if ins := t.inputs(); len(t.inputList) != len(ins) { // inputs are only added
		t.inputList = make([]taskInput, 0, len(ins))
		for p, in := range ins {
			t.inputList = append(t.inputList, taskInput{in, p, t.task.Inputs().Of(p.Topic)})
		}
	}
	return t.inputList
}

// notePositions publishes the task's input positions, and releases the batches that the task has finished. It reports
// whether it has released any.
func (t *assignedTask) notePositions() (ended bool) {
	for _, in := range t.taskInputs() {
		if b := in.current; b.Records != nil && in.input.Pending() == 0 {
			ended = true
			in.queue.done(b.Bytes)
			in.current = kafkaio.Batch{}
			if at := in.input.Read(); b.Next > at {
				t.task.Inputs().Pass(in.part.Topic, at, task.Position{Offset: b.Next, Epoch: b.Epoch})
			}
			if t.pool == nil { // with asynchronous operators, waiting records still point into the batch
				t.app.member.Recycle(b.Records)
			}
			if !t.task.Inputs().KeepsBytes(in.part.Topic) {
				b.Buffer.Return()
			}
		}
		if at := in.input.Position(); at >= 0 && at != in.position.Load() && !t.task.Unfinished() {
			in.position.Store(at)
		}
	}
	return ended
}

// refill offers the task the next batch of each input whose previous batch is processed.
func (w *worker) refill(t *assignedTask) {
	for _, in := range t.taskInputs() {
		if !in.input.Wants() {
			continue
		}
		behind := in.fetched.Load() < in.end.Load() // read first: the fetch loop queues a batch, then advances in.fetched
		if in.isGated() {
			t.task.Inputs().Behind(in.part.Topic, true)
			continue
		}
		b, err := in.queue.take()
		if err != nil {
			w.app.fail(err)
			return
		}
		if b.Records == nil {
			t.task.Inputs().Behind(in.part.Topic, behind)
			continue
		}
		in.current = b
		if err := t.task.Offer(in.part.Topic, b.Records); err != nil {
			w.fail(err)
			return
		}
		if t.needsWatermarks {
			t.task.Inputs().Seen(in.part.Topic, in.firstSeen(b.Records, w.app.uptime()))
		}
		if in.input.BorrowsHeaders() { // safe, because the next records are decoded only after these are processed
			b.More.LendHeaders()
		}
		t.task.Inputs().SetPrefetchQueue(in.part.Topic, in.queue)
		t.fetchSchemas(in.part.Topic)
	}
}

func (t *assignedTask) refillable() bool {
	for _, in := range t.taskInputs() {
		if !in.input.Wants() {
			continue
		}
		if empty, _ := in.queue.empty(); !empty && !in.isGated() {
			return true
		}
	}
	return false
}

// pending returns the number of records that the task was offered and has not processed.
func (t *assignedTask) pending() (n int) {
	for _, in := range t.taskInputs() {
		n += in.input.Pending() + in.input.Buffered()
	}
	return n
}

// behind reports whether the queues or the brokers have more records than the task was offered.
func (t *assignedTask) behind() bool {
	for _, in := range t.inputs() {
		if empty, _ := in.queue.empty(); !empty || in.fetched.Load() < in.end.Load() {
			return true
		}
	}
	return false
}

// firstSeen returns when the records were first known to be on the broker. That can be before they were fetched,
// because each fetch response has the partition's end offset.
func (in *inputState) firstSeen(records []plan.Raw, now int64) int64 {
	if next := records[len(records)-1].Offset + 1; next > in.seenEnd {
		in.seenEnd, in.seenAt = max(next, in.end.Load()), now
	}
	return in.seenAt
}

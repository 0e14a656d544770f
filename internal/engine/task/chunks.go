// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// One record can make millions of rows due. Their deletions stay in memory until a commit, and a transaction has a
// timeout. So operators stop after a chunk of rows, and the task is unfinished until Continue has processed the rest. A
// commit cannot happen in the middle of a record, so the chunks run either before the record or after it (see
// [plan.Portions]):
//
//   - Before: the record is decoded and remains the next record. After a crash it is read again, and triggers the
//     remaining chunks.
//   - After: the record's offset is committed, with a marker for each stopped operator. The record's punctuations wait.
//
// chunks_order.go decides where chunks can be used without changing the order of the results.

// errStopped unwinds the loop over records when the task has become unfinished.
var errStopped = errors.New("the task continues in chunks")

// errDue unwinds the same loop when a timer may be due before the next record.
var errDue = fmt.Errorf("a timer is due: %w", errStopped)

func unlessStopped(err error) error {
	if errors.Is(err, errStopped) {
		return nil
	}
	return err
}

// maxStopped limits the markers of stopped operators, which use the space that maxObserved leaves in the metadata.
const maxStopped = 7

// askAgainRows is the number of rows after which an operator that was not allowed to stop asks again.
const askAgainRows = 1 << 10

// A chunkedOp is an operator that can stop between chunks.
type chunkedOp struct {
	*plan.Portions
	node    *plan.Node
	mayWait bool // it may stop even when another operator has called it
}

// emitChunks is a task's state for emitting in chunks.
type emitChunks struct {
	ops     []*chunkedOp // downstream first, so that an operator finishes before it receives more
	called  *plan.Node   // the node that the task is calling outside of a record, if operators may stop in that call
	pending bool         // the task is unfinished, and the fields below are valid
	current plan.Current // a copy of the record that made the rows due, if any
	before  int64        // the time of the record that waits for the chunks, or NoTime
	idle    bool         // idleness has advanced stream time, and some operators have not received it yet
	then    func() error // runs after the last chunk; may be nil
}

func (e env) InPortions(n *plan.Node, p *plan.Portions) {
	t, s := e.t, &chunkedOp{Portions: p, node: n, mayWait: p.Crowded == nil}
	p.Stop = func() bool { return t.tryStop(s) }
	t.chunks.ops = append(t.chunks.ops, s)
}

// The names of the metadata entries that an unfinished task commits.
const (
	punctuatedName = "punctuated up to" // the stream time up to which punctuations have run
	idleName       = "idle portions"    // see emitChunks.idle
)

// stoppedName is the name of the marker of a stopped operator.
func stoppedName(n *plan.Node) string { return "stopped " + n.Name }

// markStopped adds the markers of an unfinished task to the times of a commit.
func (t *Task) markStopped(in *input, times map[string]int64) {
	if !t.Unfinished() {
		return
	}
	times[punctuatedName] = max(-1, min(in.clock.now, in.clock.puncts.next()-1))
	if t.chunks.idle {
		times[idleName] = 0
	}
	for _, s := range t.chunks.ops {
		if t.isMarked(s) {
			times[stoppedName(s.node)] = 0
		}
	}
}

func (t *Task) isMarked(s *chunkedOp) bool {
	return s.Stopped && (s.Crowded == nil || t.chunks.before == plan.NoTime)
}

// resumeChunks makes a new task unfinished if it was unfinished at its last commit.
func (t *Task) resumeChunks() {
	if t.committedTimes.of(punctuatedName) == plan.NoTime {
		return
	}
	p := &t.chunks
	p.pending, p.current, p.before, p.then = true, t.current, plan.NoTime, func() error { return t.runTimers(nil) }
	for _, s := range p.ops {
		s.Stopped = t.committedTimes.of(stoppedName(s.node)) != plan.NoTime
	}
	if p.idle = t.committedTimes.of(idleName) != plan.NoTime; p.idle {
		p.then = func() error { return t.runTimed(t.timed) } // a no-op for operators that have already received this time
	}
}

// chunkRows returns the size of a chunk, or 0 if the task does not use chunks. A task with concurrent operators does
// not, because its records stay in flight between calls of the task.
func (t *Task) chunkRows() int {
	if t.queues != nil {
		return 0
	}
	return t.cfg.ChunkRows
}

// BeginChunk gives each operator the row budget of a new chunk. The owner calls it after each opportunity to commit.
func (t *Task) BeginChunk() {
	if len(t.chunks.ops) == 0 {
		return
	}
	rows := t.chunkRows()
	for _, s := range t.chunks.ops {
		s.Left = rows
	}
	for _, in := range t.inputs {
		in.chunksAt = Never
		for _, s := range in.early {
			in.chunksAt = min(in.chunksAt, s.Crowded(rows))
		}
	}
}

func (t *Task) tryStop(s *chunkedOp) bool {
	called, marks := t.chunks.called, 0
	for _, other := range t.chunks.ops {
		if t.isMarked(other) {
			marks++
		}
	}
	inRecord := t.current.Raw != nil && !t.current.Again
	may := called == s.node || s.mayWait && (called != nil || inRecord)
	if !may || marks >= maxStopped || t.chunkRows() == 0 {
		s.Left = askAgainRows
		return false
	}
	t.stop(s)
	return true
}

func (t *Task) stop(s *chunkedOp) {
	if p := &t.chunks; !p.pending {
		p.pending, p.current, p.before, p.then = true, t.current.Kept(), plan.NoTime, nil
	}
	s.Stopped = true
}

// stopBefore makes the next record of an input wait for the rows that are due at the time at. own is the record's own
// time.
func (t *Task) stopBefore(in *input, own, at int64) error {
	for _, s := range in.early {
		if t.stop(s); s.Clock != nil {
			s.Clock.See(at)
		}
	}
	// After a crash, the same offset triggers different rows. So no operator may use the offset to detect that it has
	// already seen them.
	t.chunks.before, t.chunks.current.Again = at, true
	in.head, in.decoded = own, in.extracts
	return errStopped
}

// Unfinished reports whether chunks remain. Until Continue has run them, the task takes no record and runs no
// punctuation.
func (t *Task) Unfinished() bool { return t.chunks.pending }

// Continue runs the next chunk of an unfinished task. now is the wall-clock time.
func (t *Task) Continue(now int64) error {
	t.setWallTime(now)
	t.BeginChunk()
	p := &t.chunks
	for {
		i := slices.IndexFunc(p.ops, func(s *chunkedOp) bool { return s.Stopped })
		if i < 0 {
			break
		}
		if err := t.runRest(p.ops[i]); err != nil || p.ops[i].Stopped {
			return err
		}
	}
	then := p.then
	if *p = (emitChunks{ops: p.ops}); then == nil {
		return nil
	}
	return then()
}

// runRest runs one chunk of an operator. Downstream operators see the triggering record and its time, but a commit does
// not.
func (t *Task) runRest(s *chunkedOp) error {
	stream := t.streamOf(s.node)
	was := stream.now
	t.current, stream.now, s.Stopped = t.chunks.current, max(was, t.chunks.before), false
	err := t.runStoppable(s.node, s.Rest)
	t.current, stream.now = plan.Current{Partition: t.id.Partition}, was
	return err
}

// runStoppable is runInOrder for a caller that runs nothing more if the task becomes unfinished.
func (t *Task) runStoppable(n *plan.Node, fn func() error) error {
	t.chunks.called = n
	err := t.runInOrder(n, fn)
	t.chunks.called = nil
	return err
}

// runTimers runs the punctuations and clocks that were delayed by the chunks after a record. of is the record's input,
// or nil if that is unknown.
func (t *Task) runTimers(of *input) error {
	if err := t.punctuateStreams(); err != nil {
		return err
	}
	for _, in := range t.inputs {
		for _, c := range in.clocks {
			if c.Follows && in != of { // the current instant comes from another input
				continue
			}
			if err := t.run(c.Node, func() error { return c.Ring(in.time) }); err != nil {
				return err
			}
		}
	}
	return nil
}

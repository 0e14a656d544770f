// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A chunker splits a very large number of results into chunks, so that the task can commit between them.
//
// One record can make millions of rows due, for example by closing their windows. Their deletions stay in memory until
// a commit, and a transaction has a timeout. So an operator stops after a chunk of rows. The task is then unfinished
// until [Task.Continue] has processed the rest.
//
// A commit cannot happen in the middle of a record, so the chunks run either before the record or after it (see
// [plan.Portions]):
//
//   - Before: the record is decoded and remains the next record. After a crash it is read again, and triggers the
//     remaining chunks.
//   - After: the record's offset is committed, with a marker for each stopped operator. The record's punctuations wait.
//
// [chunkPlanner] decides where chunks can be used without changing the order of the results.
type chunker struct {
	chunkProgress
	ops []*chunkedOp // downstream first, so that an operator finishes before it receives more
	// rows is the size of a chunk, or 0 if the task does not use chunks. A task with concurrent operators does not,
	// because its records stay in flight between calls of the task.
	rows int

	scope   *scope
	streams *streamClocks
	inputs  *Inputs
	caller  *caller
}

// chunkProgress is the state of a chunker that is reset after the last chunk.
type chunkProgress struct {
	called  *plan.Node   // the node that the task is calling outside of a record, if operators may stop in that call
	pending bool         // the task is unfinished, and the fields below are valid
	current plan.Current // a copy of the record that made the rows due, if any
	before  int64        // the time of the record that waits for the chunks, or NoTime
	idle    bool         // idleness has advanced stream time, and some operators have not received it yet
	then    func() error // runs after the last chunk; may be nil
}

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

// maxStopped limits the markers of stopped operators, so that they fit into the offset metadata.
const maxStopped = 7

// askAgainRows is the number of rows after which an operator that was not allowed to stop asks again.
const askAgainRows = 1 << 10

// A chunkedOp is an operator that can stop between chunks.
type chunkedOp struct {
	*plan.Portions
	node    *plan.Node
	mayWait bool // it may stop even when another operator has called it
}

func (e env) InPortions(n *plan.Node, p *plan.Portions) {
	t, s := e.t, &chunkedOp{Portions: p, node: n, mayWait: p.Crowded == nil}
	p.Stop = func() bool { return t.chunks.tryStop(s) }
	t.chunks.ops = append(t.chunks.ops, s)
}

// The names of the metadata entries that an unfinished task commits.
const (
	punctuatedName = "punctuated up to" // the stream time up to which punctuations have run
	idleName       = "idle portions"    // see chunkProgress.idle
)

// stoppedName is the name of the marker of a stopped operator.
func stoppedName(n *plan.Node) string { return "stopped " + n.Name }

// markStopped adds the markers of an unfinished task to the times of a commit.
func (ch *chunker) markStopped(in *input, times map[string]int64) {
	if !ch.pending {
		return
	}
	times[punctuatedName] = max(-1, min(in.clock.now, in.clock.puncts.next()-1))
	if ch.idle {
		times[idleName] = 0
	}
	for _, s := range ch.ops {
		if ch.isMarked(s) {
			times[stoppedName(s.node)] = 0
		}
	}
}

// isMarked reports whether a commit must record that an operator has stopped.
func (ch *chunker) isMarked(s *chunkedOp) bool {
	return s.Stopped && (s.Crowded == nil || ch.before == plan.NoTime)
}

// resume makes a new task unfinished if it was unfinished at its last commit.
func (ch *chunker) resume(committed namedTimes, clocks *operatorClocks) {
	if committed.of(punctuatedName) == plan.NoTime {
		return
	}
	ch.pending, ch.current, ch.before, ch.then = true, ch.scope.current, plan.NoTime, func() error { return clocks.runDelayed(nil) }
	for _, s := range ch.ops {
		s.Stopped = committed.of(stoppedName(s.node)) != plan.NoTime
	}
	if ch.idle = committed.of(idleName) != plan.NoTime; ch.idle {
		ch.then = func() error { return clocks.runTimed(clocks.timed) } // a no-op for operators that have already received this time
	}
}

// BeginChunk gives each operator the row budget of a new chunk. The owner calls it after each opportunity to commit.
func (t *Task) BeginChunk() { t.chunks.begin() }

func (ch *chunker) begin() {
	if len(ch.ops) == 0 {
		return
	}
	for _, s := range ch.ops {
		s.Left = ch.rows
	}
	for _, in := range ch.inputs.all {
		in.chunksAt = Never
		for _, s := range in.early {
			in.chunksAt = min(in.chunksAt, s.Crowded(ch.rows))
		}
	}
}

// tryStop is called by an operator that has used up its row budget. It reports whether the operator may stop.
func (ch *chunker) tryStop(s *chunkedOp) bool {
	called, marks := ch.called, 0
	for _, other := range ch.ops {
		if ch.isMarked(other) {
			marks++
		}
	}
	inRecord := ch.scope.current.Raw != nil && !ch.scope.current.Again
	may := called == s.node || s.mayWait && (called != nil || inRecord)
	if !may || marks >= maxStopped || ch.rows == 0 {
		s.Left = askAgainRows
		return false
	}
	ch.stop(s)
	return true
}

func (ch *chunker) stop(s *chunkedOp) {
	if !ch.pending {
		ch.pending, ch.current, ch.before, ch.then = true, ch.scope.current.Kept(), plan.NoTime, nil
	}
	s.Stopped = true
}

// stopBefore makes the next record of an input wait until the rows that it makes due are emitted. The argument at is
// the time to which the record advances event time, and the argument own is the record's timestamp.
func (ch *chunker) stopBefore(in *input, own, at int64) error {
	for _, s := range in.early {
		if ch.stop(s); s.Clock != nil {
			s.Clock.See(at)
		}
	}
	// After a crash, the same offset triggers different rows. So no operator may use the offset to detect that it has
	// already seen them.
	ch.before, ch.current.Again = at, true
	in.head, in.decoded = own, in.extracts
	return errStopped
}

// Unfinished reports whether chunks remain. Until Continue has run them, the task takes no record and runs no
// punctuation.
func (t *Task) Unfinished() bool { return t.chunks.pending }

// Continue runs the next chunk of an unfinished task. now is the wall-clock time.
func (t *Task) Continue(now int64) error {
	t.wall.set(now)
	t.updateTracer()
	return t.chunks.runNext()
}

// runNext runs the next chunk. After the last chunk, it runs the work that has waited for the chunks.
func (ch *chunker) runNext() error {
	ch.begin()
	for {
		i := slices.IndexFunc(ch.ops, func(s *chunkedOp) bool { return s.Stopped })
		if i < 0 {
			break
		}
		if err := ch.runRest(ch.ops[i]); err != nil || ch.ops[i].Stopped {
			return err
		}
	}
	then := ch.then
	if ch.chunkProgress = (chunkProgress{}); then == nil {
		return nil
	}
	return then()
}

// runRest runs one chunk of an operator. Downstream operators see the triggering record and its time, but a commit does
// not.
func (ch *chunker) runRest(s *chunkedOp) error {
	stream := ch.streams.of(s.node)
	was := stream.now
	ch.scope.current, stream.now, s.Stopped = ch.current, max(was, ch.before), false
	err := ch.runStoppable(s.node, s.Rest)
	ch.scope.leaveRecord()
	stream.now = was
	return err
}

// runStoppable is like [caller.runInOrder], but lets operators stop after a chunk. If the task is unfinished
// afterwards, nothing more may run.
func (ch *chunker) runStoppable(n *plan.Node, fn func() error) error {
	ch.called = n
	err := ch.caller.runInOrder(n, fn)
	ch.called = nil
	return err
}

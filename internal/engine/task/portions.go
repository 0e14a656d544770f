// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// One record can make millions of rows due. Their deletions stay in memory until a commit, and a transaction has a
// time-out. So steps stop after a portion, and the task is unfinished until Continue has done the rest. A commit can't lie
// within a record, so the portions lie before it or after it (see [plan.Portions]):
//
//   - Before: the record is decoded, and stays the next one. After a crash it is read again, and brings the rest.
//   - After: the record's offset is committed, with a mark for each step that has stopped. Its punctuations wait.
//
// portions_order.go decides where this leaves the order of the results as it is.

// errStopped unwinds the loop over records when the task has become unfinished.
var errStopped = errors.New("the task goes on in portions")

// errDue does so when a timer may be due before the next record.
var errDue = fmt.Errorf("a timer is due: %w", errStopped)

func unlessStopped(err error) error {
	if errors.Is(err, errStopped) {
		return nil
	}
	return err
}

// mostStopped bounds the marks, which take the room that maxObserved leaves in the metadata.
const mostStopped = 7

// askAgainRows is the number of rows after which a step that may not stop asks again.
const askAgainRows = 1 << 10

// A portioned is a step that can stop.
type portioned struct {
	*plan.Portions
	node    *plan.Node
	mayWait bool // it may stop while another step has called it
}

// portions is a task's state of them.
type portions struct {
	steps   []*portioned // against the order of the graph, so that a step has finished before it gets more
	called  *plan.Node   // the node that the task calls outside of a record, if steps may stop in that call
	pending bool         // the fields below are valid
	current plan.Current // a copy of the record that has made the rows due, if there is one
	before  int64        // the time of the record that waits, or NoTime
	idle    bool         // a pause has moved stream time, and not all steps know it yet
	then    func() error // follows the last portion; may be nil
}

func (e env) InPortions(n *plan.Node, p *plan.Portions) {
	t, s := e.t, &portioned{Portions: p, node: n, mayWait: p.Crowded == nil}
	p.Stop = func() bool { return t.tryStop(s) }
	t.portions.steps = append(t.portions.steps, s)
}

// The names that an unfinished task commits.
const (
	punctuatedName = "punctuated up to" // the stream time up to which punctuations have run
	idleName       = "idle portions"    // see portions.idle
)

// stoppedName is the name of a step's mark.
func stoppedName(n *plan.Node) string { return "stopped " + n.Name }

// markStopped adds the marks to the times of a commit.
func (t *Task) markStopped(in *input, times map[string]int64) {
	if !t.Unfinished() {
		return
	}
	times[punctuatedName] = max(-1, min(in.clock.now, in.clock.puncts.next()-1))
	if t.portions.idle {
		times[idleName] = 0
	}
	for _, s := range t.portions.steps {
		if t.isMarked(s) {
			times[stoppedName(s.node)] = 0
		}
	}
}

func (t *Task) isMarked(s *portioned) bool {
	return s.Stopped && (s.Crowded == nil || t.portions.before == plan.NoTime)
}

// resumePortions makes a new task unfinished if it was so at its last commit.
func (t *Task) resumePortions() {
	if t.committedTimes.of(punctuatedName) == plan.NoTime {
		return
	}
	p := &t.portions
	p.pending, p.current, p.before, p.then = true, t.current, plan.NoTime, func() error { return t.runTimers(nil) }
	for _, s := range p.steps {
		s.Stopped = t.committedTimes.of(stoppedName(s.node)) != plan.NoTime
	}
	if p.idle = t.committedTimes.of(idleName) != plan.NoTime; p.idle {
		p.then = func() error { return t.runTimed(t.timed) } // steps that have had this time find nothing to do
	}
}

// portionRows is the size of a portion, or 0. Behind concurrent steps, records are under way outside of any call of the task.
func (t *Task) portionRows() int {
	if t.lines != nil {
		return 0
	}
	return t.cfg.Portion
}

// BeginPortion gives each step a new portion. The owner calls it when it has had the chance to commit.
func (t *Task) BeginPortion() {
	if len(t.portions.steps) == 0 {
		return
	}
	rows := t.portionRows()
	for _, s := range t.portions.steps {
		s.Left = rows
	}
	for _, in := range t.inputs {
		in.crowdedAt = Never
		for _, s := range in.early {
			in.crowdedAt = min(in.crowdedAt, s.Crowded(rows))
		}
	}
}

func (t *Task) tryStop(s *portioned) bool {
	called, marks := t.portions.called, 0
	for _, other := range t.portions.steps {
		if t.isMarked(other) {
			marks++
		}
	}
	inRecord := t.current.Raw != nil && !t.current.Again
	may := called == s.node || s.mayWait && (called != nil || inRecord)
	if !may || marks >= mostStopped || t.portionRows() == 0 {
		s.Left = askAgainRows
		return false
	}
	t.stop(s)
	return true
}

func (t *Task) stop(s *portioned) {
	if p := &t.portions; !p.pending {
		p.pending, p.current, p.before, p.then = true, t.current.Kept(), plan.NoTime, nil
	}
	s.Stopped = true
}

// stopBefore has the next record of an input wait for the rows that are due at a time. own is that of the record.
func (t *Task) stopBefore(in *input, own, at int64) error {
	for _, s := range in.early {
		if t.stop(s); s.Clock != nil {
			s.Clock.See(at)
		}
	}
	// After a crash, the same offset brings other rows. So no step may take it as a sign that it has seen them.
	t.portions.before, t.portions.current.Again = at, true
	in.head, in.decoded = own, in.extracts
	return errStopped
}

// Unfinished reports whether the task takes no record and runs no punctuation before further calls of Continue.
func (t *Task) Unfinished() bool { return t.portions.pending }

// Continue runs the next portion of an unfinished task, at the time of day now.
func (t *Task) Continue(now int64) error {
	t.tell(now)
	t.BeginPortion()
	p := &t.portions
	for {
		i := slices.IndexFunc(p.steps, func(s *portioned) bool { return s.Stopped })
		if i < 0 {
			break
		}
		if err := t.runRest(p.steps[i]); err != nil || p.steps[i].Stopped {
			return err
		}
	}
	then := p.then
	if *p = (portions{steps: p.steps}); then == nil {
		return nil
	}
	return then()
}

// runRest runs a portion of a step. The steps behind it see the record and its time, but a commit does not.
func (t *Task) runRest(s *portioned) error {
	stream := t.streamOf(s.node)
	was := stream.now
	t.current, stream.now, s.Stopped = t.portions.current, max(was, t.portions.before), false
	err := t.runStoppable(s.node, s.Rest)
	t.current, stream.now = plan.Current{Partition: t.id.Partition}, was
	return err
}

// runStoppable is inTurn for a caller that runs nothing more if the task becomes unfinished.
func (t *Task) runStoppable(n *plan.Node, fn func() error) error {
	t.portions.called = n
	err := t.inTurn(n, fn)
	t.portions.called = nil
	return err
}

// runTimers runs the punctuations and clocks that have waited for the portions after a record of an input, which is nil if
// it is not known.
func (t *Task) runTimers(of *input) error {
	if err := t.punctuateStreams(); err != nil {
		return err
	}
	for _, in := range t.inputs {
		for _, c := range in.clocks {
			if c.Follows && in != of { // the instant is not its own
				continue
			}
			if err := t.run(c.Node, func() error { return c.Ring(in.time) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// SPDX-License-Identifier: Apache-2.0

package keytrace

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// The limits of a passage. One record can close any number of windows of other keys. Those results have a limit of
// their own, so that they leave room for the records of the followed keys.
const (
	maxOwnRecords    = 300
	maxCausedRecords = 100
	maxNotes         = 100
)

// unformatted stands for each followed record of a passage that is skipped.
var unformatted = new(Record)

// A follower builds the passages of one trace in one task. Operators call each other, so it keeps a stack of frames. A
// passage begins with the first followed record, and ends when the stack is empty again.
type follower struct {
	trace  *Trace
	task   Task
	keys   keySet
	frames []frame
	// unwound is the innermost frame that a panic has ended. The task reports the panic only after it has recovered.
	unwound *frame

	passage            *Passage // nil: none has begun, or it is skipped
	skipping           bool
	own, caused, notes int // counted against the limits
	bytes              int
}

// A frame is an operator's work on one record.
type frame struct {
	node    *plan.Node
	record  *Record // nil: it is not followed
	passes  bool    // the frame only passes its record on, and has no step
	step    int     // the number of its step in the passage, from 1; 0: it has none yet
	hasSent bool
	outcome plan.Outcome // of its last note
}

func (f *follower) top() *frame {
	if len(f.frames) == 0 {
		return nil
	}
	return &f.frames[len(f.frames)-1]
}

func (f *follower) push(at frame) { f.frames, f.unwound = append(f.frames, at), nil }

// frameOf returns the frame in which n works on a record, or nil.
func (f *follower) frameOf(n *plan.Node) *frame {
	for i := range slices.Backward(f.frames) {
		if at := &f.frames[i]; at.node == n && !at.passes {
			return at
		}
	}
	return nil
}

func (f *follower) enter(n *plan.Node, r plan.Traced) {
	if top := f.top(); top != nil && top.node == n && n.Kind == plan.Sink { // a combiner has called its sink
		f.push(frame{node: n, passes: true})
		return
	}
	f.push(frame{node: n, record: f.sent(n.Parents[0], r)})
	if top := f.top(); top.record != nil {
		f.stepOf(top)
	}
}

// sent handles a record that has the types of the node from. It returns nil if the record is not followed, and
// otherwise adds the record to the step of its sender.
func (f *follower) sent(from *plan.Node, r plan.Traced) *Record {
	sender := f.top()
	if sender != nil && sender.passes {
		return sender.record
	}
	if sender == nil { // a source or a timer
		sender = &frame{}
	}
	sender.hasSent = true
	key, own := f.keyOf(from, r)
	if !own && sender.record == nil {
		return nil
	}
	if !f.begin() {
		return unformatted
	}
	count, limit := &f.caused, maxCausedRecords
	if own {
		count, limit = &f.own, maxOwnRecords
	}
	if *count++; *count > limit {
		f.passage.Omitted++
		return nil
	}
	if sender.node == nil {
		sender.node = f.origin(from)
	}
	record, step := f.keys.format(key, r), f.stepOf(sender)
	step.Sent = append(step.Sent, record)
	f.bytes += len(record.Key) + len(record.Value)
	return record
}

// keyOf returns the key to show for a record of the node from, and whether the record has a followed key.
func (f *follower) keyOf(from *plan.Node, r plan.Traced) (key any, followed bool) {
	for len(from.Parents) > 1 {
		from = from.Parents[0] // all parents of a merge send the same types
	}
	if from.About == nil {
		return r.Key, f.keys.has(r.Key)
	}
	key, other := about(from, r)
	return key, f.keys.has(key) || f.keys.has(other)
}

// about calls n.About, which calls a serde of the program.
func about(n *plan.Node, r plan.Traced) (shown, other any) {
	defer func() {
		if recover() != nil {
			shown, other = r.Key, nil
		}
	}()
	return n.About(r.Key, r.Value)
}

// origin returns the sender of a record that has no frame. That is from, unless from has no entry of its own, as a
// merge.
func (f *follower) origin(from *plan.Node) *plan.Node {
	if running := f.task.Running(); slices.Contains(from.Upstream(), running) {
		return running
	}
	return from
}

// begin starts a passage if none has begun. It reports false if the passage is skipped.
func (f *follower) begin() bool {
	if f.passage != nil || f.skipping {
		return !f.skipping
	}
	if f.skipping = f.trace.full.Load(); f.skipping {
		return false
	}
	f.passage = &Passage{Time: f.trace.now().UnixMilli(), Task: f.task.ID, Cause: "timer"}
	if c := f.task.Current; c.Raw != nil && c.Raw.Offset >= 0 {
		f.passage.Cause, f.passage.Input = "record", &Input{c.Topic, c.Partition, c.Raw.Offset}
	} else if *f.task.Committing {
		f.passage.Cause = "commit"
	}
	return true
}

// stepOf returns the step of a frame, which is valid until the next call. It returns nil if the passage is skipped.
func (f *follower) stepOf(at *frame) *Step {
	if !f.begin() {
		return nil
	}
	if at.step == 0 {
		f.passage.Steps = append(f.passage.Steps, Step{Operator: at.node.Label(), Place: at.node.Place(), Got: at.record})
		at.step = len(f.passage.Steps)
	}
	return &f.passage.Steps[at.step-1]
}

func (f *follower) leave(returned bool, err error) {
	at := f.top()
	switch {
	case !returned:
		if f.unwound == nil {
			f.unwound = new(*at)
		}
	case at.record == nil || at.passes || at.hasSent:
	case err != nil && at.outcome != plan.Failed:
		f.note(at, plan.Note{Outcome: plan.Failed, Text: err.Error() + "; the task stops"})
	case at.outcome == "":
		f.note(at, f.silence(at.node))
	}
	if f.frames = f.frames[:len(f.frames)-1]; returned {
		f.endIfDone()
	}
}

// endIfDone hands the passage to the trace if no operator is running.
func (f *follower) endIfDone() {
	if len(f.frames) > 0 || f.passage == nil && !f.skipping {
		return
	}
	f.trace.add(f.passage, f.bytes)
	*f = follower{trace: f.trace, task: f.task, keys: f.keys, frames: f.frames}
}

// silence explains why n has sent nothing for a record, if n has given no reason itself.
func (f *follower) silence(n *plan.Node) plan.Note {
	note := func(outcome plan.Outcome, text string) plan.Note { return plan.Note{Outcome: outcome, Text: text} }
	switch {
	case n.Kind == plan.Sink && n.Topic == "":
		return note(plan.Produced, "to the topic that the record chooses")
	case n.Kind == plan.Sink:
		return note(plan.Produced, fmt.Sprintf("to topic %q", n.Topic))
	case n.Op == "filter":
		return note(plan.Dropped, "the filter has rejected it")
	case n.Calls != nil:
		return note(plan.Deferred, "the result follows when its call has ended")
	case len(n.Stores) > 0 && n.Stores[0].Shown != nil && !n.OwnState:
		return note(plan.Absorbed, "it completes no match")
	case len(n.Children) == 0 && len(n.Stores) > 0:
		return note(plan.Absorbed, fmt.Sprintf("no operator follows; see store %q", n.Stores[0].Name))
	case len(n.Children) == 0:
		return note(plan.Absorbed, "no operator follows")
	case n.DelayMs > 0:
		return note(plan.Deferred, "the operator sends results when event time makes them due")
	case f.task.EmitsAtCommit(n):
		return note(plan.Deferred, "the operator sends results at a commit")
	}
	return note(plan.Absorbed, "the operator has sent nothing for it")
}

func (f *follower) explain(n *plan.Node, note plan.Note) {
	at := f.frameOf(n)
	if f.unwound != nil && note.Outcome == plan.Failed {
		if at, f.unwound = f.unwound, nil; at.node != n || at.passes {
			at = &frame{node: n, record: at.record}
		}
	}
	switch {
	case at == nil && n.Kind == plan.Source && f.task.Current.Raw != nil:
		f.explainRaw(n, f.task.Current.Raw, note)
	case at == nil || at.record == nil:
	case note.Text == plan.NoRow && at.outcome == plan.Unmatched: // the drop of a record whose join has explained it
		f.note(at, plan.Note{Outcome: plan.Dropped, Text: "an inner join needs a row"})
	default:
		f.note(at, note)
	}
	f.endIfDone()
}

// explainRaw is explain for an encoded record of a source or a sink.
func (f *follower) explainRaw(n *plan.Node, r *plan.Raw, note plan.Note) {
	if key := decode(n.Keys, r.Key); f.keys.hasJSON(key) {
		at := frame{node: n, record: unformatted}
		if f.begin() {
			at.record = formatRaw(key, n.Values, r)
			f.bytes += len(at.record.Key) + len(at.record.Value)
		}
		f.note(&at, note)
	}
	f.endIfDone()
}

// note adds a note to the step of a frame.
func (f *follower) note(at *frame, note plan.Note) {
	at.outcome = note.Outcome
	step := f.stepOf(at)
	if step == nil {
		return
	}
	if f.notes++; f.notes > maxNotes+f.own {
		f.passage.Omitted++
		return
	}
	shown := Note{Outcome: note.Outcome, Text: clip(note.Text), Window: (*Missed)(note.Window)}
	if note.Key != nil {
		key := f.keys.format(note.Key, plan.Traced{})
		shown.Key, shown.Follow = key.Key, key.Follow
	}
	step.Notes, f.bytes = append(step.Notes, shown), f.bytes+len(shown.Text)+len(shown.Key)
}

// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// note logs a reason why the replay may differ from the past, and adds it to the report.
func (r *run) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
		r.Log.Warn(text)
	}
}

// noteStarts notes the sources that may have skipped history. It must be called before the trial resets their options.
func (r *run) noteStarts() {
	for _, n := range r.flows.nodes {
		if n.Reset != (plan.Reset{}) {
			r.note("the source at %s replays from its oldest record, although the deployed version may have begun later", n.Place())
		}
	}
}

// noteLimits notes what does not replay.
func (r *run) noteLimits() {
	for _, in := range r.inputs {
		r.noteInput(in)
		if in.lost() {
			r.note("topic %s has lost its oldest records: the rows that may depend on them are not compared", in.topic)
		}
	}
	for _, n := range r.flows.nodes {
		switch {
		case n.Kind == plan.Source && !n.Internal && r.writes(n.Topic):
			r.note("the application writes its input %s: records of other producers in that topic do not replay", n.Topic)
		case n.Kind == plan.Sink && n.Topic == "":
			r.note("ToChosen at %s: only the topics that the new version writes are compared", n.Place())
		case isCall(n) && r.Calls:
			r.note("MapValuesAsync at %s is called again, and gets today's responses", n.Place())
		}
		if retriesLater(n) {
			r.note("the delayed retries at %s follow the wall clock, so their results may be missing", n.Place())
		}
	}
	if r.Engine.Guarantee == processor.AtLeastOnce {
		r.note("under at-least-once, a deployed aggregate may include records twice after a crash")
	}
}

// noteInput notes if an input lacks its history.
func (r *run) noteInput(in *input) {
	switch {
	case in.sources[0].Log:
	case in.sources[0].Global:
		r.note("topic %s is a global table: all records are joined with its present rows", in.topic)
	case in.first:
		r.note("topic %s is a table without event time: all records are joined with its present rows", in.topic)
	case r.cut.compacts(in.topic):
		r.note("topic %s is compacted: the values that compaction has removed do not replay", in.topic)
	}
}

func (r *run) noteWallTimer(n *plan.Node) {
	r.note("the wall-clock timers of the operator at %s do not fire", n.Place())
}

// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/plan"
)

// BorrowsHeaders reports whether nothing points to the headers of the input's records once they are processed.
func (in Input) BorrowsHeaders() bool { return in.of.borrowsHeaders || in.of.hop != nil }

// planHeaders decides that, when the sources of an input are built.
func (t *Task) planHeaders(in *input) {
	in.borrowsHeaders = !t.readsAgain(in) && len(t.cfg.Interceptors) == 0 &&
		!slices.ContainsFunc(in.sources, func(s source) bool { return !s.in.BorrowsHeaders })
	if invariant.Enabled && in.borrowsHeaders {
		for i := range in.sources {
			t.spoilHeaders(&in.sources[i].in)
		}
	}
}

// spoilHeaders has a source wipe the headers of each record after its steps, so that tests show a step that keeps them
// against its [plan.Use].
func (t *Task) spoilHeaders(source *plan.Input) {
	run := source.Run
	source.Run = func() error {
		defer lend(t.current.Raw).spoil()
		return run()
	}
	if take := source.Take; take != nil {
		source.Take = func(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
			defer lend(r).spoil()
			return take(r, partitionTime, streamTime)
		}
	}
}

// A headerLoan is a copy that stands in for the headers of a record.
type headerLoan struct {
	record    *plan.Raw
	own, lent []plan.Header
}

func lend(r *plan.Raw) headerLoan {
	own := r.Headers
	plan.OwnHeaders(r, true)
	return headerLoan{r, own, r.Headers}
}

func (l headerLoan) spoil() {
	for i, h := range l.lent {
		clear(h.Value)
		l.lent[i].Key = "spoiled"
	}
	if len(l.lent) > 0 && &l.record.Headers[0] == &l.lent[0] { // else the source has put its copy there
		l.record.Headers = l.own
	}
}

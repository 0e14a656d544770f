// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/plan"
)

// BorrowsHeaders reports whether nothing refers to the headers of the input's records once the records are processed.
// The caller may then reuse their memory.
func (in Input) BorrowsHeaders() bool { return in.of.borrowsHeaders || in.of.ordered != nil }

// planHeaders sets in.borrowsHeaders, once the input's source operators are built. sourcesOnly is false if anything
// besides these operators sees the fetched records, such as a trace or an interceptor.
func (in *input) planHeaders(sourcesOnly bool, current *plan.Current) {
	in.borrowsHeaders = sourcesOnly && !slices.ContainsFunc(in.sources, func(s source) bool { return !s.in.BorrowsHeaders })
	if invariant.Enabled && in.borrowsHeaders {
		for i := range in.sources {
			poisonHeaders(&in.sources[i].in, current)
		}
	}
}

// poisonHeaders makes a source overwrite the headers of each record after processing it. Tests then expose an operator
// that retains headers although its [plan.Use] says that it does not.
func poisonHeaders(source *plan.Input, current *plan.Current) {
	run := source.Run
	source.Run = func() error {
		defer copyHeaders(current.Raw).poison()
		return run()
	}
	if take := source.Take; take != nil {
		source.Take = func(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
			defer copyHeaders(r).poison()
			return take(r, partitionTime, streamTime)
		}
	}
}

// A headerCopy temporarily replaces the headers of a record with a copy that can be overwritten.
type headerCopy struct {
	record      *plan.Raw
	own, copied []plan.Header
}

func copyHeaders(r *plan.Raw) headerCopy {
	own := r.Headers
	plan.OwnHeaders(r, true)
	return headerCopy{r, own, r.Headers}
}

func (l headerCopy) poison() {
	for i, h := range l.copied {
		clear(h.Value)
		l.copied[i].Key = "spoiled"
	}
	if len(l.copied) > 0 && &l.record.Headers[0] == &l.copied[0] { // otherwise the source has installed its own copy
		l.record.Headers = l.own
	}
}

// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
)

// someMissed describes a record that is late for some of its overlapping windows.
const someMissed = "some of its windows have closed, and it counts only in the later ones"

// windowsMissed describes a late record. only is true if it has one window, and all if it has missed all its windows.
func windowsMissed(only, all bool) string {
	switch {
	case only:
		return "its window has closed"
	case all:
		return "all its windows have closed"
	}
	return someMissed
}

// explainLate reports to a trace what a record has missed, with the last window that has closed. aside is true if the
// operator has a stream for late records.
func explainLate(here flow.Place, missed string, aside bool, window plan.Missed) {
	switch {
	case missed == someMissed:
	case aside:
		missed += ", so it goes to the stream of late records"
	default:
		missed += ", so it is dropped"
	}
	here.ExplainWindow(plan.Late, missed, window)
}

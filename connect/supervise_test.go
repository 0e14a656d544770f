// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"log/slog"
	"testing"

	"github.com/millrace/millrace/connect/internal/group"
)

func TestAResumedTaskWaitsForTheRoundThatDealsItAgain(t *testing.T) {
	w := &Worker{log: slog.New(slog.DiscardHandler), runners: map[group.Task]*runner{}}
	set := func(target State) { w.catalog.open([]*definition{{name: "in", tasks: 1, target: target}}) }
	deal := func(c group.Claim) { w.setShare(group.Share{Tasks: c.Offers, Workers: []string{"w"}}) }
	set(Running)
	deal(w.claim())

	set(Paused)
	underWay := w.claim()
	set(Running)
	if fresh := w.reconcile(t.Context()); len(fresh) > 0 {
		t.Fatal("the task starts, although the round under way will take it from the worker")
	}
	deal(underWay)

	deal(w.claim())
	fresh := w.reconcile(t.Context())
	if len(fresh) != 1 {
		t.Fatalf("%d tasks start after the next round, want 1", len(fresh))
	}
	// A task in any other state counts as paused or stopped as soon as its connector is.
	if state := fresh[0].current().State; State(state) != Running {
		t.Errorf("a task that is about to run is %s, want %s", state, Running)
	}
}

// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/millrace/millrace/internal/engine/ending"
)

// An End bounds the input of an application: see Config.End. Each input partition ends at the last stable offset that it
// has when the instance starts, after the source connectors that end by themselves have read their input. If another
// instance starts before the end is reached, all instances continue to its offsets.
type End struct {
	// Time also ends each partition before the record that takes its event time to Time or beyond. Default: no limit.
	Time time.Time
	// Finish closes all windows and fires all timers at the end. The application then rejects further input with
	// [ErrFinished]. Default: windows stay open, and a later start continues.
	Finish bool
}

func (e End) goal() *ending.Goal {
	g := &ending.Goal{Time: ending.Unbounded, Finish: e.Finish}
	if !e.Time.IsZero() {
		g.Time = e.Time.UnixMilli()
	}
	return g
}

// A Summary counts the work of one instance in a run that has reached its [End].
type Summary struct {
	// Read and Written count the committed records by topic, without repartition topics and changelogs.
	Read, Written map[string]int64
	// Dropped counts the records that operators have dropped, such as late records, and those skipped after an error.
	Dropped map[Drop]int64
}

// String returns a table with one line per topic and per reason for drops.
func (s Summary) String() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
	line := func(verb string, n int64, what string) { _, _ = fmt.Fprintf(table, "%s\t%d\t  %s\n", verb, n, what) }
	for _, topic := range slices.Sorted(maps.Keys(s.Read)) {
		line("read", s.Read[topic], topic)
	}
	for _, topic := range slices.Sorted(maps.Keys(s.Written)) {
		line("wrote", s.Written[topic], topic)
	}
	for _, d := range slices.SortedFunc(maps.Keys(s.Dropped), func(a, b Drop) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Reason, b.Reason))
	}) {
		line("dropped", s.Dropped[d], d.Reason+": "+d.Node)
	}
	_ = table.Flush() // a strings.Builder does not fail
	return text.String()
}

// AwaitEnd waits until the tasks of all instances have reached Config.End, and the sink connectors have written the
// results. The App keeps running until it is closed, so its stores can be queried. It processes more records only if
// another instance starts, and so moves the end.
func (a *App) AwaitEnd(ctx context.Context) (Summary, error) {
	if err := a.engine.AwaitEnd(ctx); err != nil {
		return Summary{}, err
	}
	if a.connectors != nil {
		ctx, stop := a.whileRunning(ctx)
		defer stop()
		if err := a.connectors.FlushSinks(ctx); err != nil {
			return Summary{}, cmp.Or(a.Err(), fmt.Errorf("flush the sinks: %w", err))
		}
	}
	p := a.engine.EndProgress()
	s := Summary{Read: maps.Clone(p.Read), Written: maps.Clone(p.Written), Dropped: map[Drop]int64{}}
	for d, n := range p.Dropped {
		s.Dropped[Drop(d)] = n
	}
	return s, nil
}

// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/window"
)

// There are more rows than timers are kept in memory, and several of each time, so that each read of the store ends among
// the rows of one time.
func TestOneRecordEndsAllThatWaitsOnceAndInOrder(t *testing.T) {
	const n, perTime = 140_000, 7
	type stream = *kstream.KStream[string, string]
	for name, step := range map[string]func(*processor.Topology, stream, func(string)){
		"count windows": func(_ *processor.Topology, in stream, out func(string)) {
			kstream.FromTable(in.GroupByKey().CountWindows(window.Count(2).OrAfter(time.Hour)).Reduce("w", concat)).
				Foreach(func(r processor.Record[window.CountKey[string], text]) { out(r.Value.Value) })
		},
		"Expire": func(_ *processor.Topology, in stream, out func(string)) {
			kstream.FromTable(in.GroupByKey().Reduce("r", concat, ktable.Expire(time.Hour))).
				Filter(func(_ string, v text) bool { return !v.OK }).Foreach(func(r change) { out(r.Key) })
		},
		"patterns": func(_ *processor.Topology, in stream, out func(string)) {
			silent := cep.Begin("first", anyText).NotFollowedBy("second", anyText).Within(time.Hour)
			cep.Detect(in.GroupByKey(), "p", silent, firstText, cep.Lateness(0)).Foreach(func(r processor.Record[string, string]) { out(r.Value) })
		},
		"early events": func(_ *processor.Topology, in stream, out func(string)) {
			cep.Detect(in.GroupByKey(), "p", cep.Begin("first", anyText).Within(time.Second), firstText, cep.Lateness(time.Hour)).
				Foreach(func(r processor.Record[string, string]) { out(r.Value) })
		},
		"a join with grace": func(top *processor.Topology, in stream, out func(string)) {
			rows := ktable.FromWith(top, "rows", named("rows"), ktable.Versioned(24*time.Hour))
			in.LeftJoinTable(rows, func(v string, _ text) string { return v }, kstream.Named("j"), kstream.Grace(time.Hour)).
				Foreach(func(r processor.Record[string, string]) { out(r.Value) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			top, seen, last := processor.NewTopology("app"), map[string]bool{}, 0
			step(top, kstream.From(top, named("in")), func(v string) {
				var i int
				if _, err := fmt.Sscan(v, &i); err != nil || seen[v] || i/perTime < last {
					t.Fatalf("%q comes after the rows of time %d; seen before: %v", v, last, seen[v])
				}
				seen[v], last = true, i/perTime
			})
			d := testdriver.New(t, top)
			for i := range int64(n) {
				d.Pipe(named("in"), processor.Record[string, string]{Key: fmt.Sprint(i), Value: fmt.Sprint(i), Timestamp: 1 + i/perTime})
			}
			d.Commit()
			d.Pipe(named("in"), processor.Record[string, string]{Key: "late", Value: "late", Timestamp: 2 * time.Hour.Milliseconds()})
			same(t, "results", n, len(seen))
		})
	}
}

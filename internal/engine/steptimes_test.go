// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Each step takes its own time, also one that goes on after the steps behind it.
func TestProgressTellsHowLongRecordsTakeInEachStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		top := processor.NewTopology("app")
		kstream.From(top, topic.Of[string, string]("in")).
			Filter(func(k, _ string) bool { time.Sleep(time.Millisecond); return k != "k0" }).
			FlatMapSeq(func(v string) iter.Seq[string] {
				return func(yield func(string) bool) {
					for range 2 {
						time.Sleep(10 * time.Millisecond)
						yield(v)
					}
				}
			}).
			Peek(func(processor.Record[string, string]) { time.Sleep(100 * time.Millisecond) })
		c := cluster(1)
		fill(c, 600)
		a := app(t, c, build(t, plan.GraphOf(top)))
		time.Sleep(time.Hour)
		got := map[string]time.Duration{}
		records := map[string]int64{}
		for _, s := range a.Progress().Steps {
			op, _, _ := strings.Cut(s.Step, " ")
			got[op], records[op] = s.Time/time.Duration(s.Records), s.Records
		}
		want := map[string]time.Duration{
			"source": 0, "filter": time.Millisecond, "flat-map-values": 20 * time.Millisecond, "peek": 100 * time.Millisecond,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("time of a record (-want +got):\n%s", diff)
		}
		if n := records["source"]; n == 0 || n > 600 || records["peek"] != 2*records["flat-map-values"] {
			t.Errorf("counted %v of 600 records, want two behind the flat map for each in it", records)
		}
	})
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

func TestEachMinuteHasItsBestsellers(t *testing.T) {
	const first, second = "2026-06-01T12:00:00Z", "2026-06-01T12:01:00Z"
	d := testdriver.New(t, topology())
	for _, step := range []struct {
		name   string
		second int
		sales  []Sale
		want   map[string][]Sale
	}{
		{"an open minute", 5, []Sale{{"tea", 4}, {"cup", 5}, {"pot", 2}, {"jam", 1}, {"tea", 3}}, map[string][]Sale{first: {{"tea", 7}, {"cup", 5}, {"pot", 2}}}},
		{"the next minute", 62, []Sale{{"jam", 9}}, map[string][]Sale{second: {{"jam", 9}}}},
		{"the leader is returned within the grace", 59, []Sale{{"tea", -7}}, map[string][]Sale{first: {{"cup", 5}, {"pot", 2}, {"jam", 1}}}},
		{"the first minute closes", 70, []Sale{{"jam", 1}}, map[string][]Sale{second: {{"jam", 10}}}},
		{"too late", 58, []Sale{{"pot", 50}}, map[string][]Sale{}},
	} {
		at := time.Date(2026, 6, 1, 12, 0, step.second, 0, time.UTC)
		for _, s := range step.sales {
			d.Pipe(Sales, processor.Record[topic.NoKey, Sale]{Value: s, Timestamp: at.UnixMilli()})
		}
		d.AdvanceWallClock(time.Second)
		d.Commit()
		got := map[string][]Sale{}
		for _, r := range d.ReadAll(Bestsellers) {
			got[r.Key] = r.Value.Values()
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
	d.Pipe(Sales, processor.Record[topic.NoKey, Sale]{Value: Sale{"tea", 1}, Timestamp: time.Date(2026, 6, 3, 0, 0, 0, 0, time.UTC).UnixMilli()})
	d.AdvanceWallClock(time.Second)
	if kept := d.All(state.KeyValue[string, agg.Ranking[Sale]]("rankings")); len(kept) != 1 {
		t.Errorf("%d rankings are kept after two days, want the newest one only", len(kept))
	}
}

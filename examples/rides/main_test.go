// SPDX-License-Identifier: Apache-2.0

package main

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/examples/rides/input"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/ridestest"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

var noon = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

func TestABacklogGivesTheResultsOfANaiveComputation(t *testing.T) {
	end := noon.Add(time.Duration(testkit.Size(2, 7, 72)) * time.Hour)
	history := input.History(testkit.Seed(t), noon, end)
	d := testdriver.Partitioned(t, topology(), 4)
	load(t, d, Trips, history)
	load(t, d, Pings, history)
	load(t, d, Drivers, history)
	load(t, d, Cities, history)
	d.Finish()

	results := ridestest.Expect(t, history, end.Add(2*time.Hour)) // Finish has closed all windows
	for _, name := range ridestest.Outputs {
		for r, ok := d.ReadBytes(name); ok; r, ok = d.ReadBytes(name) {
			results.Add(name, r.Key, r.Value)
		}
	}
	results.Check()
}

// load loads the records of one topic.
func load[V any](t *testing.T, d *testdriver.Driver, in topic.Topic[string, V], history []*kgo.Record) {
	t.Helper()
	for _, r := range history {
		if r.Topic != in.Name() {
			continue
		}
		if r.Value == nil {
			d.LoadBytes(r.Topic, processor.Record[[]byte, []byte]{Key: r.Key, Timestamp: r.Timestamp.UnixMilli()})
			continue
		}
		value, err := in.ValueSerde().Decode(r.Value)
		if err != nil {
			t.Fatal(err)
		}
		d.Load(in, processor.Record[string, V]{Key: string(r.Key), Value: value, Timestamp: r.Timestamp.UnixMilli()})
	}
}

func TestOneOfFourPartitionsOfTripsIsNearlySilent(t *testing.T) {
	partitioner, trips := kgo.StickyKeyPartitioner(nil).ForTopic("trips"), map[int]int{}
	for _, r := range input.History(testkit.Seed(t), noon, noon.Add(7*time.Hour)) {
		if r.Topic == "trips" {
			trips[partitioner.Partition(r, 4)]++
		}
	}
	if n := slices.Sorted(maps.Values(trips)); len(n) != 4 || n[0] != 2 || n[1] < 1000 {
		t.Errorf("trips by partition = %v, want 2 in one and thousands in three", trips)
	}
}

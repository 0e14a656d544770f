// SPDX-License-Identifier: Apache-2.0

package nexmark_test

import (
	"cmp"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/benchmarks/nexmark"
	"github.com/millrace/millrace/benchmarks/nexmark/queries"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

// results are the values of each key: all of a stream, the last of a table.
type results map[string][]string

func (r results) add(q nexmark.Query, key, value []byte) {
	switch k := string(key); {
	case q.Output == nexmark.Stream:
		r[k] = append(r[k], string(value))
	case value == nil:
		delete(r, k)
	default:
		r[k] = []string{string(value)}
	}
}

func run(t *testing.T, q nexmark.Query, g nexmark.Generator) results {
	t.Helper()
	type event struct {
		nexmark.Record
		topic string
	}
	var events []event
	for _, kind := range q.Reads {
		for r := range g.Records(kind) {
			events = append(events, event{r, kind.Topic("in")})
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.Time, b.Time) })
	topology := processor.NewTopology(q.Name)
	if err := queries.Build(topology, q.Name, "in", "out"); err != nil {
		t.Fatal(err)
	}
	d := testdriver.New(t, topology)
	for i, e := range events {
		if err := d.PipeBytes(e.topic, processor.Record[[]byte, []byte]{Key: e.Key, Value: e.Value, Timestamp: e.Time}); err != nil {
			t.Fatal(err)
		}
		if i%200 == 0 {
			d.Commit()
		}
	}
	d.Commit()
	got := results{}
	for r, ok := d.ReadBytes("out"); ok; r, ok = d.ReadBytes("out") {
		got.add(q, r.Key, r.Value)
	}
	return got
}

func TestQueriesEqualTheNaiveComputation(t *testing.T) {
	seeds := uint64(1)
	if testkit.Long() {
		seeds = 20
	}
	start := time.Date(2020, 1, 1, 23, 59, 47, 0, time.UTC).UnixMilli() // the events span two days
	for _, q := range nexmark.Queries() {
		t.Run(q.Name, func(t *testing.T) {
			for _, seed := range testkit.Seeds(t, seeds) {
				g := nexmark.Generator{Seed: seed, Events: 15_000, Rate: 500, Start: start, Population: min(q.Population, 70), Tail: 500}
				got, want := run(t, q, g), results{}
				q.Expected(g, func(key, value []byte) { want.add(q, key, value) })
				for key := range q.Open(g) {
					if got[key] == nil {
						delete(want, key)
					}
				}
				if len(got) != len(want) || len(want) < 3 {
					t.Errorf("seed %d: %d keys, want %d and at least 3", seed, len(got), len(want))
				}
				for key := range want {
					if !slices.Equal(got[key], want[key]) {
						t.Fatalf("seed %d: key %x has %x, want %x", seed, key, got[key], want[key])
					}
				}
			}
		})
	}
}

func TestEventsHaveTheSuitesSharesAndSizesAndFollowTheSeed(t *testing.T) {
	for kind, want := range map[nexmark.Kind][2]int{nexmark.Persons: {20, 200}, nexmark.Auctions: {60, 500}, nexmark.Bids: {920, 100}} {
		with := func(seed uint64) []nexmark.Record {
			return slices.Collect(nexmark.Generator{Seed: seed, Events: 1000, Rate: 10_000}.Records(kind))
		}
		all := with(1)
		if got := [2]int{len(all), len(all[0].Value)}; got != want {
			t.Errorf("%s: number and size = %v, want %v", kind.Topic("in"), got, want)
		}
		if !reflect.DeepEqual(all, with(1)) || reflect.DeepEqual(all, with(2)) {
			t.Errorf("%s: want equal events for equal seeds only", kind.Topic("in"))
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// Each key has two records, far apart. Its rows leave the cache while they wait for the second one, or for their time.
func TestRowsThatHaveWaitedAreReadInBatches(t *testing.T) {
	testkit.Sequential(t)
	const keys, wait = 15_000, 10_000
	const after = wait * time.Millisecond
	type stream = *kstream.KStream[string, string]
	texts, counts := topic.Of[string, string], topic.Of[window.CountKey[string], int64]("out")
	for name, tc := range map[string]struct {
		build            func(*processor.Topology, stream)
		results, batched int
	}{
		"count windows": {func(_ *processor.Topology, s stream) {
			s.GroupByKey().CountWindows(window.Count(2)).Count("n").To(counts)
		}, keys, 30_000},
		"count windows that end in time": {func(_ *processor.Topology, s stream) {
			s.GroupByKey().CountWindows(window.Count(2).OrAfter(after)).Count("n").To(counts)
		}, 2*keys - wait, 60_000},
		"rows that expire": {func(_ *processor.Topology, s stream) {
			s.GroupByKey().Count("n", ktable.Expire(after)).To(topic.Of[string, int64]("out"))
		}, 4*keys - wait, 52_000},
		"suppressed rows": {func(_ *processor.Topology, s stream) {
			long := s.MapValues(func(v string) string { return strings.Repeat(v, 200) })
			long.ToTable("rows").Suppress("held", ktable.UntilTimeLimit(after/4)).To(texts("out"))
		}, 2*keys - wait/4, 30_000},
		"grace of a join": {func(top *processor.Topology, s stream) {
			rows := ktable.FromWith(top, "rows", texts("table"), ktable.Versioned(time.Hour))
			s.LeftJoinTable(rows, func(v string, _ opt.V[string]) string { return v }, kstream.Named("j"), kstream.Grace(after)).To(texts("out"))
		}, 2*keys - wait, 15_000},
		"patterns": {func(_ *processor.Topology, s stream) {
			all, text := func(string) bool { return true }, func(cep.Match[string]) string { return "v" }
			_, expired := cep.DetectExpired(s.GroupByKey(), "p", cep.Begin("a", all).FollowedBy("b", all).Within(after), text, text, cep.Lateness(0))
			expired.To(texts("out"))
		}, 2*keys - wait, 15_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, top := cluster(1), processor.NewTopology("app")
				c.Create("table", 1, nil)
				for i := range 2 * keys {
					c.Append("in", 0, plan.Raw{Key: fmt.Append(nil, i%keys), Value: []byte("v"), Timestamp: int64(1 + i)})
				}
				tc.build(top, kstream.From(top, texts("in")))
				p, err := plan.GraphOf(top).Build()
				if err != nil {
					t.Fatal(err)
				}
				a := app(t, c, p, func(cfg *engine.Config) { cfg.MemoryLimit = 1 << 20 })
				time.Sleep(10 * time.Second) // synctest's clock: it moves only while the application waits
				m, n := a.Progress().Tasks[0].StateMisses, len(c.Records(kafkaio.Partition{Topic: "out"}))
				if n != tc.results || int(m.Batched) < tc.batched {
					t.Errorf("%d results had %+v; want %d, and at least %d in batches", n, m, tc.results, tc.batched)
				}
			})
		})
	}
}

func TestATableReadsOldRowsOnlyForALaterStep(t *testing.T) {
	testkit.Sequential(t)
	const keys = 15_000
	type table = *ktable.KTable[string, []byte]
	other := func(top *processor.Topology) table {
		return ktable.From(top, "other", topic.Of[string, []byte]("other"))
	}
	for name, step := range map[string]func(*processor.Topology, table) table{
		"none": func(_ *processor.Topology, rows table) table { return rows },
		"filter": func(_ *processor.Topology, rows table) table {
			return rows.Filter(func(_ string, v []byte) bool { return len(v) > 0 })
		},
		"left join": func(top *processor.Topology, rows table) table {
			return rows.LeftJoin(other(top), func(v []byte, _ opt.V[[]byte]) []byte { return v })
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, top := cluster(1), processor.NewTopology("app")
			c.Create("other", 1, nil)
			for i := range 2 * keys {
				c.Append("in", 0, plan.Raw{Key: fmt.Append(nil, i%keys), Value: []byte("v"), Timestamp: int64(1 + i)})
			}
			step(top, ktable.From(top, "rows", topic.Of[string, []byte]("in"))).To(topic.Of[string, []byte]("out"))
			p, err := plan.GraphOf(top).Build()
			if err != nil {
				t.Fatal(err)
			}
			a := app(t, c, p, func(cfg *engine.Config) { cfg.MemoryLimit = 1 << 20 })
			time.Sleep(10 * time.Second) // synctest's clock
			m, n := a.Progress().Tasks[0].StateMisses, len(c.Records(kafkaio.Partition{Topic: "out"}))
			if n != 2*keys || m.Batched+m.Single > 0 != (name == "filter") {
				t.Errorf("%s: %d results had %+v", name, n, m)
			}
		})
	}
}

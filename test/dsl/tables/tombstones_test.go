// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

type plainStream = *kstream.KStream[string, string]

func unchanged(v string) string { return v }

func unchangedAsync(_ context.Context, _, v string) (string, error) { return v, nil }

func TestATombstoneOfAPlainTopicDeletesTheRow(t *testing.T) {
	for name, build := range map[string]func(*processor.Topology, plainStream) table{
		"directly": func(_ *processor.Topology, s plainStream) table { return s.ToTable("t") },
		"with expiry": func(_ *processor.Topology, s plainStream) table {
			return s.ToTable("t", ktable.Expire(time.Hour))
		},
		"behind a filter and a map": func(_ *processor.Topology, s plainStream) table {
			return s.Filter(func(_, v string) bool { return v != "" }).MapValues(unchanged).ToTable("t")
		},
		"behind branches": func(_ *processor.Topology, s plainStream) table {
			yes, no := s.Branch(even)
			return yes.Merge(no).ToTable("t")
		},
		"behind repartition topics": func(_ *processor.Topology, s plainStream) table {
			return s.Repartition("one").MapValues(unchanged).Repartition("two").ToTable("t")
		},
		"behind a join": func(top *processor.Topology, s plainStream) table {
			return s.LeftJoinTable(ktable.From(top, "other", named("other")), func(v string, _ text) string { return v }).ToTable("t")
		},
		"in order with records that wait": func(top *processor.Topology, s plainStream) table {
			return s.Merge(kstream.From(top, named("other")).MapValuesAsync(2, unchangedAsync)).ToTable("t")
		},
	} {
		t.Run(name, func(t *testing.T) {
			crashsim.Trials(t, 3, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
				top := processor.NewTopology("app")
				s := kstream.From(top, named("in"))
				s.GroupByKey().Reduce("all", concat).To(named("beside"))
				build(top, s).To(named("out"))
				cfg.Partitions = 1
				run, all := crashsim.New(t, rnd, top, cfg), randomInput(rnd, 40, "in")
				send(run, all)
				same(t, "changes", of(all, "in"), run.Read(withNulls("out")))
				same(t, "rows", len(compacted(of(all, "in"))), run.Rows("t"))
				for _, c := range run.Read(withNulls("beside")) {
					same(t, "a record of another branch has a value", true, c.Value.OK)
				}
			})
		})
	}
}

func TestATombstoneThatCannotReachItsTableIsBadInput(t *testing.T) {
	for obstacle, build := range map[string]func(*processor.Topology, plainStream) plainStream{
		"select-key": func(_ *processor.Topology, s plainStream) plainStream { return s.SelectKey(first) },
		"map-values-async": func(_ *processor.Topology, s plainStream) plainStream {
			return s.Repartition("r").MapValuesAsync(2, unchangedAsync)
		},
		"map-values": func(_ *processor.Topology, s plainStream) plainStream {
			return s.TryMapValues(func(v string) (string, error) { return v, nil }).OnError(processor.Fail().RetryLater(time.Second))
		},
		"filter": func(top *processor.Topology, s plainStream) plainStream {
			return s.Filter(even).Merge(kstream.From(top, named("other")))
		},
	} {
		for _, skips := range []bool{false, true} {
			top := processor.NewTopology("app")
			s := kstream.From(top, named("in"))
			if skips {
				s.OnError(processor.Skip())
			}
			build(top, s).ToTable("t")
			err := testdriver.New(t, top).PipeBytes("in", processor.Record[[]byte, []byte]{Key: []byte("k")})
			explained := err != nil && strings.Contains(err.Error(), "cannot pass "+obstacle+" at ") && strings.Contains(err.Error(), "opt.V")
			if skips && err != nil || !skips && !explained {
				t.Errorf("%s, with Skip %v: got %v", obstacle, skips, err)
			}
		}
	}
}

func TestATombstoneIsDroppedBeforeAnAggregation(t *testing.T) {
	top := processor.NewTopology("app")
	kstream.FromTable(kstream.From(top, named("in")).GroupBy("g", first).Reduce("r", concat)).
		MapValues(func(v text) string { return v.Value }).ToTable("t")
	d := testdriver.New(t, top)
	d.Pipe(withNulls("in"), change{Key: "k"})
	same(t, "dropped", map[string]int64{"null value": 1}, d.Dropped())
}

// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

func init() { maps.Copy(goldenTopologies, goldenVersioned) }

func versioned(t *processor.Topology, name, in string, history int64) *ktable.KTable[text, string] {
	return ktable.FromWith(t, name, topic.Of[text, string](in), ktable.Versioned(ms(history)))
}

func versionedTables(kind string) func(params) goldenTopology {
	return goldenProgram[string](func(t *processor.Topology) {
		l, r := versioned(t, "lst", "l", 1000), versioned(t, "rst", "r", 1000)
		switch kind {
		case "inner":
			l.Join(r, joined).To(outPlain)
		case "left":
			l.LeftJoin(r, joinedLeft).To(outPlain)
		case "outer":
			l.OuterJoin(r, joinedOuter).To(outPlain)
		case "foreign":
			l.JoinForeign("fk", r, group, joined).To(outPlain)
		}
	})
}

func versionedJoin(left bool, history int64, options ...kstream.Option) func(params) goldenTopology {
	return goldenProgram[string](func(t *processor.Topology) {
		table, in := versioned(t, "st", "t", history), stream(t, "l")
		if left {
			in.LeftJoinTable(table, plusRow, options...).To(outPlain)
		} else {
			in.JoinTable(table, plus, options...).To(outPlain)
		}
	})
}

var goldenVersioned = map[string]func(params) goldenTopology{
	"tt_inner_versioned": versionedTables("inner"),
	"tt_left_versioned":  versionedTables("left"),
	"tt_outer_versioned": versionedTables("outer"),
	"fk_inner_versioned": versionedTables("foreign"),
	"st_inner_versioned": versionedJoin(false, 100),
	"st_left_versioned":  versionedJoin(true, 30),
	"st_inner_grace":     versionedJoin(false, 100, kstream.Named("gj"), kstream.Grace(ms(10))),
	"st_left_grace":      versionedJoin(true, 100, kstream.Named("gj"), kstream.Grace(ms(10))),
	"versioned_table_group": alsoStore[string]("src", goldenProgram[int64](func(t *processor.Topology) {
		versioned(t, "src", "in", 1000).GroupBy("rp", group).Aggregate("st", agg.Sum(points)).To(topic.Of[text, int64]("out"))
	})),
	"versioned_table_tostream": goldenProgram[string](func(t *processor.Topology) {
		rows := versioned(t, "src", "in", 20)
		rows.To(outPlain)
		rows.Filter(above4).To(topic.Of[text, string]("filtered"))
	}),
	"versioned_aggregate": goldenProgram[int64](func(t *processor.Topology) {
		stream(t, "in").GroupByKey().Count("st", ktable.Versioned(ms(50))).To(topic.Of[text, int64]("out"))
	}),
	"versioned_store": goldenProgram[string](func(t *processor.Topology) {
		versions := processor.AddVersions(t, state.Versions[text, string]("st", ms(50)))
		stream(t, "in").Process("versions", func(pc *textContext, r textRecord) error {
			answer, err := command(versions.In(pc), r)
			if err != nil {
				return err
			}
			r.Value = opt.Some(answer)
			return pc.Forward(r)
		}, versions).To(topic.Of[text, text]("out"))
	}),
}

func command(st *state.VersionedStore[text, string], r textRecord) (answer string, err error) {
	show := func(v state.Version[string], ok bool) string {
		if !ok {
			return "none"
		}
		return fmt.Sprintf("%s@%d", v.Value, v.From)
	}
	do, arg, _ := strings.Cut(r.Value.Value, ":")
	at, _ := strconv.ParseInt(arg, 10, 64)
	var v state.Version[string]
	var ok bool
	switch do {
	case "put":
		w, err := (*statestore.VersionedStore[text, string])(st).Write(r.Key, opt.V[string]{Value: arg, OK: arg != "~"}, r.Timestamp)
		to := w.To
		switch {
		case w.Refused:
			to = math.MinInt64
		case to == state.Latest:
			to = -1
		}
		return fmt.Sprintf("validTo=%d", to), err
	case "del":
		v, ok, err = st.Delete(r.Key, at)
		return "deleted=" + show(v, ok), err
	case "get":
		v, ok, err = st.Get(r.Key)
	default:
		v, ok, err = st.GetAsOf(r.Key, at)
	}
	return show(v, ok), err
}

// checkVersions compares what keys had at some times.
func (v *vector) checkVersions(t *testing.T, d *testdriver.Driver, store string, want []vectorRow) {
	t.Helper()
	var got []vectorRow
	for _, w := range want {
		at, row := int64(math.MaxInt64-1), vectorRow{Key: w.Key, AsOf: w.AsOf}
		if n, ok := w.AsOf.(float64); ok {
			at = int64(n)
		}
		key := opt.Some(w.Key.(string))
		if v.TopologyID == "versioned_aggregate" {
			if r, ok := d.AsOf(state.Versions[text, int64](store, 0), key, at); ok {
				row.Value, row.TS = float64(r.Value), r.From
			}
		} else if r, ok := d.AsOf(state.Versions[text, string](store, 0), key, at); ok {
			row.Value, row.TS = r.Value, r.From
		}
		got = append(got, row)
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("store %q differs (-Kafka Streams +ours):\n%s", store, diff)
	}
}

// rightWaiting replaces what v expects of a left join with grace, if Kafka Streams fails at a record with a null key. Up
// to there the model has to give the results of Kafka Streams.
func (v *vector) rightWaiting(t *testing.T) {
	t.Helper()
	if v.TopologyID != "st_left_grace" || v.Error == nil {
		return
	}
	recorded := v.Outputs
	v.Error, v.Dropped = nil, 0
	type version struct {
		key   string
		value any
		at    int64
	}
	var versions []version
	var waiting []vectorOutput
	v.Outputs = []vectorOutput{}
	const history = 100
	var now, tableTime int64
	for i, s := range v.Steps {
		p := s.Pipe
		switch {
		case p.Topic == "t" && p.Key != nil && p.TS >= tableTime-history:
			tableTime = max(tableTime, p.TS)
			versions = append(versions, version{*p.Key, p.Value, p.TS})
			continue
		case p.Topic == "t" || p.Value == nil:
			v.Dropped++
			continue
		case p.Key == nil:
			v.Outputs = append(v.Outputs, vectorOutput{Topic: "out", Value: p.Value.(string) + "+null", TS: p.TS, Headers: p.Headers, AfterStep: i})
			continue
		}
		now = max(now, p.TS)
		waiting = append(waiting, vectorOutput{Topic: "out", Key: *p.Key, Value: p.Value, TS: p.TS, Headers: p.Headers})
		slices.SortStableFunc(waiting, func(a, b vectorOutput) int {
			return cmp.Or(cmp.Compare(a.TS, b.TS), cmp.Compare(a.Key.(string), b.Key.(string)))
		})
		for len(waiting) > 0 && waiting[0].TS <= now-10 {
			o, row := waiting[0], version{at: -1}
			for _, w := range versions {
				if w.key == o.Key && w.at <= o.TS && w.at >= row.at {
					row = w
				}
			}
			match := "null"
			replaced := slices.ContainsFunc(versions, func(w version) bool { return w.key == o.Key && w.at > o.TS })
			if row.value != nil && (!replaced || o.TS >= tableTime-history) {
				match = row.value.(string)
			}
			o.Value, o.AfterStep = o.Value.(string)+"+"+match, i
			v.Outputs, waiting = append(v.Outputs, o), waiting[1:]
		}
	}
	if diff := gocmp.Diff(recorded, v.Outputs[:len(recorded)]); diff != "" {
		t.Fatalf("the model of waiting records is wrong (-Kafka Streams +model):\n%s", diff)
	}
}

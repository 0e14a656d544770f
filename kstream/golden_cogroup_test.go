// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"cmp"
	"maps"
	"slices"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func init() { maps.Copy(goldenTopologies, goldenCogroups) }

func addLeft(a string, v text) string { return a + "<" + java(v) }

func addRight(a string, v text) string { return a + ">" + java(v) }

func empty() string { return "" }

func bothStreams(t *processor.Topology) *kstream.Cogrouped[text, string] {
	return stream(t, "in").GroupByKey().Cogroup(addLeft).And(stream(t, "in2").GroupByKey(), addRight)
}

func cogroupedWindows(w window.TimeSpec) func(params) goldenTopology {
	return func(params) goldenTopology {
		t := processor.NewTopology("golden")
		bothStreams(t).Windowed(w).Aggregate("st", empty).To(topic.Windowed[text, string]("out", w.Size()))
		return goldenTopology{t, map[string]func(*testdriver.Driver) []vectorRow{"st": windowRows[string]}}
	}
}

var goldenCogroups = map[string]func(params) goldenTopology{
	"cogroup_plain": golden[string](func(t *processor.Topology) {
		const deleted = "deleted"
		stream(t, "in").GroupByKey().
			Cogroup(func(a string, v text) string { return tail(addLeft(a, v), 16) }).
			And(stream(t, "in2").GroupByKey(), func(a string, v text) string {
				if v.Value == "del" {
					return deleted
				}
				return tail(addRight(a, v), 16)
			}).
			Aggregate("st", empty, ktable.DeleteIf(func(a string) bool { return a == deleted })).To(outPlain)
	}),
	"cogroup_rekey3": golden[int64](func(t *processor.Topology) {
		weigh := func(w int64) func(int64, text) int64 { return func(a int64, _ text) int64 { return a + w } }
		stream(t, "in").GroupBy("rp", func(_, v text) text { return text{Value: v.Value[:min(1, len(v.Value))], OK: v.OK} }).Cogroup(weigh(1)).
			And(stream(t, "in2").GroupByKey(), weigh(10)).
			And(stream(t, "in3").GroupByKey(), weigh(100)).
			Aggregate("st", func() int64 { return 0 }).To(topic.Of[text, int64]("out"))
	}),
	"cogroup_tumbling": cogroupedWindows(window.Tumbling(ms(10)).Grace(ms(5))),
	"cogroup_sliding":  cogroupedWindows(window.Sliding(ms(5)).Grace(ms(10))),
	"cogroup_session": func(params) goldenTopology {
		t := processor.NewTopology("golden")
		bothStreams(t).Sessions(window.Session(ms(5)).Grace(ms(10))).
			Aggregate("st", empty, func(a, b string) string { return a + "|" + b }).
			To(topic.Of[window.SessionKey[text], string]("out").Keys(window.SessionKeys(in().KeySerde())))
		return goldenTopology{t, map[string]func(*testdriver.Driver) []vectorRow{"st": sessionRows[string]}}
	},
}

// rightCogroups replaces what v expects of cogrouped streams in windows: in Kafka Streams each stream closes them for
// itself, here all streams together do. The table is made anew for each record, by the definition of its windows.
func (v *vector) rightCogroups() {
	windows, grace, last := func(at int64) []vectorWindow { return []vectorWindow{{at - at%10, at - at%10 + 10}} }, int64(5), int64(1)
	switch v.TopologyID {
	case "cogroup_tumbling":
	case "cogroup_sliding":
		windows, grace, last = func(at int64) []vectorWindow { return []vectorWindow{{max(0, at-5), max(5, at)}, {at + 1, at + 6}} }, 10, 0
	default:
		return
	}
	type record struct {
		vectorRow
		now int64
	}
	var all []record
	now, before := int64(0), map[vectorRow]vectorRow{}
	v.Outputs, v.Dropped = []vectorOutput{}, 0
	for i, s := range v.Steps {
		if s.Pipe.Key == nil || s.Pipe.Value == nil && last == 0 {
			v.Dropped++
			continue
		}
		now = max(now, s.Pipe.TS)
		sign := map[string]string{"in": "<", "in2": ">"}[s.Pipe.Topic]
		value, _ := s.Pipe.Value.(string)
		all = append(all, record{vectorRow{Key: *s.Pipe.Key, Value: sign + java(text{Value: value, OK: s.Pipe.Value != nil}), TS: s.Pipe.TS}, now})
		rows := map[vectorRow]vectorRow{}
		late := true
		for _, of := range all {
			if of.TS+grace+1-last < of.now && last == 0 {
				continue
			}
			for _, w := range windows(of.TS) {
				place := vectorRow{Key: of.Key, Start: w.Start, End: w.End}
				row := place
				for _, r := range all {
					if r.Key == of.Key && w.Start <= r.TS && r.TS <= w.End-last && w.End+grace-last >= r.now {
						sum, _ := row.Value.(string)
						row.Value, row.TS = sum+r.Value.(string), max(row.TS, r.TS)
					}
				}
				if row.Value != nil {
					rows[place] = row
				}
			}
		}
		for place, row := range rows {
			if before[place] != row {
				late = false
				v.Outputs = append(v.Outputs, vectorOutput{Topic: "out", Key: row.Key, Value: row.Value, TS: row.TS, AfterStep: i, Window: &vectorWindow{row.Start, row.End}})
			}
		}
		if late {
			v.Dropped++
		}
		before = rows
	}
	if last > 0 {
		return // the rows are the same
	}
	v.Stores["st"] = slices.SortedFunc(maps.Values(before), func(a, b vectorRow) int {
		return cmp.Or(cmp.Compare(a.Key.(string), b.Key.(string)), cmp.Compare(a.Start, b.Start))
	})
}

// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"maps"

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
	"cogroup_plain": goldenProgram[string](func(t *processor.Topology) {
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
	"cogroup_rekey3": goldenProgram[int64](func(t *processor.Topology) {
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

// behindAnother reports whether a record is more than grace behind the time of all streams, while that of its own is lower.
func (v *vector) behindAnother(grace int64) bool {
	now, own := int64(0), map[string]int64{}
	for _, s := range v.Steps {
		if p := s.Pipe; p.Key != nil && (p.Value != nil || v.TopologyID != "cogroup_sliding") {
			now, own[p.Topic] = max(now, p.TS), max(own[p.Topic], p.TS)
			if p.TS+grace < now && own[p.Topic] < now {
				return true
			}
		}
	}
	return false
}

// cogroupMarks are what the aggregator of each cogrouped stream puts before a value.
var cogroupMarks = map[string]string{"in": "<", "in2": ">"}

// rightCogroups replaces what v expects of cogrouped streams in tumbling windows, if a record may be late by the time of
// another stream.
func (v *vector) rightCogroups() {
	const size, grace = 10, 5
	if v.TopologyID != "cogroup_tumbling" || !v.behindAnother(grace) {
		return
	}
	records, rows, now := map[string][]vectorRow{}, map[vectorRow]vectorRow{}, int64(0)
	v.Outputs, v.Dropped = []vectorOutput{}, 0
	for i, s := range v.Steps {
		p := s.Pipe
		w := vectorWindow{p.TS - p.TS%size, p.TS - p.TS%size + size}
		if p.Key == nil || w.End+grace <= now {
			v.Dropped++
			continue
		}
		now = max(now, p.TS)
		value, ok := p.Value.(string)
		records[*p.Key] = append(records[*p.Key], vectorRow{Value: cogroupMarks[p.Topic] + java(text{Value: value, OK: ok}), TS: p.TS})
		place := vectorRow{Key: *p.Key, Start: w.Start, End: w.End}
		row := concatenated(place, records[*p.Key], w.End-1)
		rows[place] = row
		v.Outputs = append(v.Outputs, vectorOutput{Topic: "out", Key: row.Key, Value: row.Value, TS: row.TS, AfterStep: i, Headers: p.Headers, Window: &w})
	}
	v.Stores["st"] = inStoreOrder(rows)
}

// concatenated returns a window's row with the records from its start up to last.
func concatenated(row vectorRow, records []vectorRow, last int64) vectorRow {
	for _, r := range records {
		if row.Start <= r.TS && r.TS <= last {
			sum, _ := row.Value.(string)
			row.Value, row.TS = sum+r.Value.(string), max(row.TS, r.TS)
		}
	}
	return row
}

// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func TestANullOfAPlainTopicIsDroppedOnlyWhereNothingCouldUseIt(t *testing.T) {
	type topology = *processor.Topology
	plain, all, value := topic.Of[string, string], func(_, _ string) bool { return true }, func(_, v string) string { return v }
	glue, left := func(a, b string) string { return a + b }, func(v string, _ opt.V[string]) string { return v }
	other := func(top topology) plainStream { return kstream.From(top, plain("other")) }
	rows := func(top topology) table { return ktable.From(top, "rows", plain("rows")) }
	within := window.Within(time.Second)
	for name, tt := range map[string]struct {
		key, value string // the operator that the error names; "": no error
		build      func(topology, plainStream)
	}{
		"a copy":               {"sink", "sink", func(_ topology, s plainStream) { s.Filter(all).To(plain("out")) }},
		"a repartitioned copy": {"sink", "sink", func(_ topology, s plainStream) { s.Repartition("r").To(plain("out")) }},
		"a group by value":     {"select-key", "", func(_ topology, s plainStream) { s.GroupBy("g", value).Reduce("r", glue) }},
		"a group by key":       {"", "", func(_ topology, s plainStream) { s.Filter(all).GroupByKey().Reduce("r", glue).To(plain("out")) }},
		"mapped values":        {"", "map-values", func(_ topology, s plainStream) { s.MapValues(unchanged).GroupByKey().Reduce("r", glue) }},
		"windows": {"", "reduce", func(_ topology, s plainStream) {
			s.GroupByKey().Windowed(window.Tumbling(time.Second)).Reduce("r", glue)
		}},
		"a table":              {"", "", func(_ topology, s plainStream) { s.MapValues(unchanged).ToTable("t").To(plain("out")) }},
		"a table and a copy":   {"sink", "sink", func(_ topology, s plainStream) { s.ToTable("t"); s.To(plain("out")) }},
		"a join with a table":  {"", "", func(top topology, s plainStream) { s.JoinTable(rows(top), glue).To(plain("out")) }},
		"a left join with one": {"left-join", "", func(top topology, s plainStream) { s.LeftJoinTable(rows(top), left).To(plain("out")) }},
		"a join of streams":    {"", "", func(top topology, s plainStream) { s.Join("j", other(top), within, glue).To(plain("out")) }},
		"left of a left join":  {"join-left", "", func(top topology, s plainStream) { s.LeftJoin("j", other(top), within, left).To(plain("out")) }},
		"right of a left join": {"", "", func(top topology, s plainStream) { other(top).LeftJoin("j", s, within, left).To(plain("out")) }},
	} {
		t.Run(name, func(t *testing.T) {
			for _, null := range []struct {
				record         processor.Record[[]byte, []byte]
				operator, cure string
			}{
				{processor.Record[[]byte, []byte]{Value: []byte("v")}, tt.key, "topic.Unkeyed"},
				{processor.Record[[]byte, []byte]{Key: []byte("k")}, tt.value, "opt.V"},
			} {
				pipe := func(policy processor.Policy) error {
					top := processor.NewTopology("app")
					tt.build(top, kstream.From(top, plain("in")))
					return testdriver.New(t, top, processor.Config{OnDecodeError: policy}).PipeBytes("in", null.record)
				}
				err := pipe(processor.Policy{})
				explained := err != nil && strings.Contains(err.Error(), "cannot reach "+null.operator+" at ") && strings.Contains(err.Error(), null.cure)
				if null.operator == "" && err != nil || null.operator != "" && !explained {
					t.Errorf("key %q, value %q: got %v, want an error for %q", null.record.Key, null.record.Value, err, null.operator)
				}
				if err := pipe(processor.Skip()); err != nil {
					t.Errorf("with Skip: %v", err)
				}
			}
		})
	}
}

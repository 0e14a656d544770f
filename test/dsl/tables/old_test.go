// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"testing"

	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/serde"
)

func TestMapValuesSeesOldValuesOnlyForALaterStep(t *testing.T) {
	for filters, want := range map[bool][]string{false: {"1", "2"}, true: {"1", "2", "1"}} {
		top, seen := processor.NewTopology("app"), []string{}
		table := ktable.From(top, "rows", named("in")).MapValues(func(v string) string {
			seen = append(seen, v)
			return v
		})
		if filters {
			table = table.Filter(even)
		}
		table.To(named("out"))
		d := testdriver.New(t, top, processor.Config{})
		for _, v := range []string{"1", "2"} {
			d.Pipe(withNulls("in"), change{Key: "a", Value: opt.Some(v)})
		}
		same(t, "values", want, seen)
	}
}

func TestALeftJoinDeletesOnlyResultsThatItHasSent(t *testing.T) {
	dash := serde.String
	dash.Name, dash.IsNull = "dash", func(v string) bool { return v == "-" }
	for name, table := range map[string]func(*processor.Topology) *ktable.KTable[string, string]{
		"a null is decoded": func(top *processor.Topology) *ktable.KTable[string, string] {
			return ktable.FromWith(top, "rows", named("in"), ktable.Values(dash))
		},
		"a function returns it": func(top *processor.Topology) *ktable.KTable[string, string] {
			return ktable.From(top, "rows", named("in")).MapValues(func(v string) string { return v }, ktable.Values(dash))
		},
	} {
		top := processor.NewTopology("app")
		table(top).LeftJoin(ktable.From(top, "other", named("other")), func(v string, _ text) string { return v }).To(named("out"))
		d := testdriver.New(t, top, processor.Config{})
		for _, v := range []string{"", "-", "1", "2", "-", "-", "3", "", ""} {
			d.Pipe(withNulls("in"), change{Key: "a", Value: text{Value: v, OK: v != ""}})
		}
		var got []string
		for _, r := range d.ReadAll(withNulls("out")) {
			got = append(got, r.Value.Value)
		}
		same(t, name, []string{"1", "2", "", "3", ""}, got)
	}
}

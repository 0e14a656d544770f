// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func TestOnlyOperatorsThatDependOnOrderMakeTheirTopicsHops(t *testing.T) {
	same, length := func(_, text string) string { return text }, func(text string) int64 { return int64(len(text)) }
	for name, tt := range map[string]struct {
		define func(top *processor.Topology, in stream)
		want   []string
	}{
		"stateless":       {func(_ *processor.Topology, in stream) { in.Repartition("a").To(results) }, nil},
		"a count":         {func(_ *processor.Topology, in stream) { in.GroupBy("a", same).Count("n") }, nil},
		"a sum":           {func(_ *processor.Topology, in stream) { in.GroupBy("a", same).Aggregate("n", agg.Sum(length)) }, nil},
		"a table's group": {func(_ *processor.Topology, in stream) { in.ToTable("t").GroupBy("a", same).Count("n") }, nil},
		"a foreign key": {func(top *processor.Topology, in stream) {
			in.ToTable("t").JoinForeign("a", ktable.From(top, "prices", prices).MapValues(value.text), same, pair, ktable.Store("joined"))
		}, nil},
		"a foreign key before a join": {func(top *processor.Topology, in stream) {
			rows := ktable.From(top, "prices", prices).MapValues(value.text)
			in.JoinTable(rows.JoinForeign("a", ktable.From(top, "others", topic.Of[string, string]("others")), same, pair, ktable.Store("joined")), pair)
		}, []string{"a loops", "a loops"}},
		"a count before a join": {func(top *processor.Topology, in stream) {
			kstream.From(top, prices).JoinTable(in.GroupBy("a", same).Count("n"), func(_ value, n int64) int64 { return n })
		}, []string{"a"}},
		"a count that expires": {func(_ *processor.Topology, in stream) { in.GroupBy("a", same).Count("n", ktable.Expire(time.Hour)) }, []string{"a"}},
		"windows": {func(_ *processor.Topology, in stream) {
			in.GroupBy("a", same).Windowed(window.Tumbling(time.Hour)).Count("n")
		}, []string{"a"}},
		"two topics on": {func(_ *processor.Topology, in stream) { in.Repartition("b").GroupBy("a", same).Reduce("n", pair) }, []string{"b", "a"}},
		"a join with itself": {func(_ *processor.Topology, in stream) {
			in.Join("j", in.SelectKey(same).Repartition("a"), window.Within(time.Hour), pair)
		}, []string{"a", "a"}},
	} {
		top := processor.NewTopology("app")
		tt.define(top, kstream.From(top, orders).MapValues(value.text))
		p, err := plan.GraphOf(top).Build()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, h := range p.Hops {
			got = append(got, strings.Split(h.Topic, "-")[1]+map[bool]string{true: " loops"}[h.Loops])
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: hops (-want +got):\n%s", name, diff)
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
)

func TestStepsShareATopicOnlyIfTheyNameItAlike(t *testing.T) {
	for second, topics := range map[string]int{"g": 1, "h": 2} {
		app := processor.NewTopology("app")
		in := from(app, "in")
		in.GroupBy("g", byValue).Count("one")
		in.GroupBy(second, byValue).Count("two")
		desc, err := app.Describe()
		check(t, err)
		if len(desc.SubTopologies) != 1+topics || len(desc.InternalTopics) != 2+topics || len(desc.SubTopologies[0].Nodes) != 1+2*topics {
			t.Errorf("names g and %s: want %d repartition topics, got\n%s", second, topics, desc)
		}
		d := testdriver.New(t, app)
		d.Pipe(text("in"), processor.Record[string, string]{Key: "k", Value: "x"})
		for _, store := range []string{"one", "two"} {
			if n, _ := d.Get(state.KeyValue[string, int64](store), "x"); n != 1 {
				t.Errorf("names g and %s: store %s has counted %d, want 1", second, store, n)
			}
		}
	}
}

// sharing returns an application whose stores count behind one topic, "joined" behind a join.
func sharing(stores ...string) *processor.Topology {
	app := processor.NewTopology("app")
	table := ktable.From(app, "table", text("table"))
	keyed := from(app, "in").SelectKey(byValue)
	for _, store := range stores {
		if store == "joined" {
			keyed.JoinTable(table, concat, kstream.Named("g")).GroupByKey().Count(store)
		} else {
			keyed.GroupByKey(kstream.Named("g")).Count(store)
		}
	}
	return app
}

func TestSharingStepsComeAndGoWithRecordsUnread(t *testing.T) {
	c := newCluster(t)
	i := c.start("a", sharing("one"))
	c.put("table")
	c.expect(i, "one", 1, c.put("in"))
	want := map[string]int{"one": 1}
	for _, stores := range [][]string{{"two", "one"}, {"one", "joined", "two"}, {"two", "joined"}, {"two"}} {
		c.stop(i)
		c.put("app-g-repartition")
		i = c.start("a", sharing(stores...))
		after := c.put("in")
		for _, store := range stores {
			want[store] += 2
			c.expect(i, store, want[store], after)
		}
	}
}

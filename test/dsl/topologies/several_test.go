// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/query"
)

func TestTopologiesComeAndGoAndKeepTheirState(t *testing.T) {
	c := newCluster(t)
	single := processor.NewTopology("app")
	count(single, "orders")
	i := c.start("a", single)
	c.expect(i, "orders", 1, c.put("orders"))
	want := map[string]int{"orders": 1}
	for _, names := range [][]string{{"clicks", "orders"}, {"orders", "clicks"}, {"clicks"}, {"orders", "clicks"}} {
		c.stop(i)
		c.put("orders")
		c.put("app-orders-repartition")
		want["orders"] += 2
		i = c.start("a", several(names...))
		for _, name := range names {
			want[name]++
			c.expect(i, name, want[name], c.put(name))
		}
	}
}

// awaitTasks waits until each instance runs so many tasks.
func (c *cluster) awaitTasks(want int, instances ...*millrace.Instance) {
	c.Helper()
	for _, i := range instances {
		for i.App.State() != processor.Running || len(i.App.Progress().Tasks) != want {
			select {
			case <-time.After(10 * time.Millisecond):
			case <-c.ctx.Done():
				c.Fatalf("an instance does not get %d tasks: %+v", want, i.App.Hosts())
			}
		}
	}
}

func TestARollingUpdateSpreadsANewTopology(t *testing.T) {
	c := newCluster(t)
	a, b := c.start("a", several("orders")), c.start("b", several("orders"))
	c.awaitTasks(2, a, b)
	c.stop(b)
	b = c.start("b", several("clicks", "orders"))
	c.expect(b, "clicks", 1, c.put("clicks"))
	c.stop(a)
	a = c.start("a", several("clicks", "orders"))
	c.awaitTasks(4, a, b)
}

func TestQueriesAndMetricsKnowTopologies(t *testing.T) {
	c := newCluster(t)
	app := several("clean")
	from(app.AddTopology("intake"), "raw").To(text("clean"))
	i := c.start("a", app)
	for n := range 3 {
		c.expect(i, "clean", n+1, c.put("raw"))
	}
	rows, err := query.JSON(i.App, "clean")
	check(t, err)
	if got := rows.Topology(); got != "clean" {
		t.Errorf("Topology() = %q, want clean", got)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(i.App.Collector())
	families, err := registry.Gather()
	check(t, err)
	var all strings.Builder
	for _, f := range families {
		for _, m := range f.GetMetric() {
			all.WriteString("\n" + f.GetName())
			for _, l := range m.GetLabel() {
				all.WriteString(" " + l.GetValue())
			}
		}
	}
	for _, want := range []string{"millrace_app_task_topology app raw-0 intake", " in topology intake"} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("the metrics lack %q:%s", want, &all)
		}
	}
}

func TestATopologyIsDescribedAlikeBesideOthers(t *testing.T) {
	alone, err := several("orders").Describe()
	check(t, err)
	both, err := several("clicks", "orders").Describe()
	check(t, err)
	if diff := cmp.Diff(alone.SubTopologies, both.SubTopologies[2:]); diff != "" {
		t.Error(diff)
	}
	for _, out := range []string{both.String(), both.Mermaid(), both.DOT(), both.JSON()} {
		if !strings.Contains(out, "orders/source-0") {
			t.Errorf("no step is named with its topology:\n%s", out)
		}
	}
}

func TestTopologiesJoinOneGlobalTable(t *testing.T) {
	app := processor.NewTopology("app")
	names := ktable.Global(app, "names", text("names"))
	for _, name := range []string{"a", "b"} {
		from(app.AddTopology(name), name).JoinGlobal(names, byValue, concat).To(text("out"))
	}
	d := testdriver.New(t, app)
	for _, name := range []string{"names", "a", "b"} {
		d.Pipe(text(name), processor.Record[string, string]{Key: "x", Value: "x"})
	}
	if got := d.ReadAll(text("out")); len(got) != 2 {
		t.Errorf("results = %v, want one per topology", got)
	}
}

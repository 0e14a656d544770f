// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func refused(t *testing.T, app *processor.Topology, want string) {
	t.Helper()
	_, err := app.Describe()
	if err == nil || !regexp.MustCompile(want).MatchString(err.Error()) || !strings.Contains(err.Error(), "_test.go:") {
		t.Errorf("error = %v, want a line of the program and %q", err, want)
	}
}

//go:noinline
func prefixed(prefix string) func(k, v string) string {
	return func(_, v string) string { return prefix + v }
}

func TestStepsThatDisagreeDoNotShareATopic(t *testing.T) {
	other := text("in").KeySerde()
	other.Name = "other"
	named := kstream.Named("g")
	for want, define := range map[string]func(*processor.Topology, stream){
		"key function": func(_ *processor.Topology, s stream) {
			s.GroupBy("g", prefixed("a"))
			s.GroupBy("g", prefixed("b"))
		},
		"another stream": func(_ *processor.Topology, s stream) {
			s.GroupBy("g", byValue)
			s.MapValues(strings.ToUpper).GroupBy("g", byValue)
		},
		"not as string and other": func(_ *processor.Topology, s stream) {
			s.GroupBy("g", byValue)
			s.Values(other).GroupBy("g", byValue)
		},
		"number of partitions": func(_ *processor.Topology, s stream) {
			s.GroupByKey(named)
			s.Repartition("g", kstream.Partitions(3))
		},
	} {
		app := processor.NewTopology("app")
		define(app, from(app, "in").SelectKey(byValue))
		refused(t, app, want)
	}
}

func TestTopologiesThatAreNotIndependentAreRefused(t *testing.T) {
	for want, define := range map[string]func(app, b *processor.Topology){
		`topology "a": the name is taken`:       func(app, _ *processor.Topology) { app.AddTopology("a") },
		`topology "": a name is needed`:         func(app, _ *processor.Topology) { app.AddTopology("") },
		`"c" is added to topology "b"`:          func(_, b *processor.Topology) { b.AddTopology("c") },
		`topology "b" has no source`:            func(_, _ *processor.Topology) {},
		`topology b: topic "a".* topology a`:    func(_, b *processor.Topology) { from(b, "a") },
		`topology b: store "a".* topology a`:    func(_, b *processor.Topology) { from(b, "b").GroupByKey().Count("a") },
		`topology b: repartition .* topology a`: func(_, b *processor.Topology) { from(b, "b").Repartition("a") },
		`topology b: pattern .* topology a`:     func(_, b *processor.Topology) { kstream.FromPattern(b, topic.Matching[string, string]("a.*")) },
		`different topologies`:                  func(app, b *processor.Topology) { from(b, "b").Merge(from(app, "c")) },
		`topologies share no state`:             func(app, b *processor.Topology) { from(b, "b").JoinTable(ktable.From(app, "t", text("t")), concat) },
		`define the table once`: func(app, b *processor.Topology) {
			ktable.Global(app, "one", text("t"))
			ktable.Global(b, "two", text("t"))
		},
	} {
		app := several("a")
		define(app, app.AddTopology("b"))
		refused(t, app, want)
	}
	refused(t, several("a").AddTopology("b"), "only a part of the application")
}

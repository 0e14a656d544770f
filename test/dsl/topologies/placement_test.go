// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type (
	hour    = window.Key[string]
	hourly  = *ktable.KTable[hour, int64]
	account struct{ Name string }
)

var hourKeys = window.TimeKey(serde.String, time.Hour)

func firstHour(_, name string) hour { return hour{Key: name, End: time.Hour.Milliseconds()} }

func toAccount(_, name string) account { return account{name} }

func countHours(g *kstream.Grouped[string, string]) hourly {
	return g.Windowed(window.Tumbling(time.Hour)).Count("hours")
}

// through passes a table through a topic.
func through(t *processor.Topology, via topic.Topic[hour, int64]) hourly {
	countHours(from(t, "rows").GroupByKey()).To(via)
	return ktable.FromWith(t, "copy", via, ktable.NoExpiry())
}

func TestARepartitionedStreamFindsTheWindowsOfATable(t *testing.T) {
	for name, tt := range map[string]struct {
		table func(*processor.Topology) hourly
		keys  serde.Serde[hour]
	}{
		"counted here": {func(t *processor.Topology) hourly { return countHours(from(t, "rows").GroupByKey()) }, hourKeys},
		"counted after a repartition topic": {func(t *processor.Topology) hourly {
			return countHours(from(t, "rows").GroupBy("names", byValue))
		}, hourKeys},
		"repartitioned with its windows": {func(t *processor.Topology) hourly {
			return from(t, "rows").SelectKey(firstHour).Keys(hourKeys).GroupByKey(kstream.Named("whole")).Count("hours", ktable.NoExpiry())
		}, hourKeys},
		"from a topic of windows": {func(t *processor.Topology) hourly {
			return through(t, topic.Windowed[string, int64]("via", time.Hour))
		}, hourKeys},
		"from a topic of structs":        {table: func(t *processor.Topology) hourly { return through(t, topic.Of[hour, int64]("via")) }},
		"from a topic of structs by key": {func(t *processor.Topology) hourly { return through(t, topic.Of[hour, int64]("via")) }, hourKeys},
	} {
		t.Run(name, func(t *testing.T) {
			const names = 40
			top, found := processor.NewTopology("app"), topic.Of[hour, int64]("found")
			from(top, "asks").SelectKey(firstHour).Keys(tt.keys).
				JoinTable(tt.table(top), func(_ string, n int64) int64 { return n }, kstream.Named("by-hour")).To(found)
			run := crashsim.New(t, testkit.Rand(t), top, crashsim.Config{Partitions: 4})
			for _, to := range []string{"rows", "asks"} {
				for i := range names {
					name := fmt.Sprint("name ", i)
					run.Send(text(to), processor.Record[string, string]{Key: name, Value: name, Timestamp: 1})
				}
				run.Settle()
			}
			if got := len(run.Read(found)); got != names {
				t.Errorf("%d of %d records have found their window", got, names)
			}
			p, err := plan.GraphOf(top).Build()
			check(t, err)
			if conflicts := p.KeyConflicts(); len(conflicts) > 0 {
				t.Errorf("the start would refuse %s", conflicts[0].Source.Topic)
			}
		})
	}
}

// Stores have their rows by that hash, so it must not change without need.
func TestARepartitionTopicHashesTheWindowUnlessItMeetsATopicThatDoesNot(t *testing.T) {
	whole := func(t *processor.Topology, name string) hourly {
		return from(t, name).SelectKey(firstHour).Keys(hourKeys).GroupByKey(kstream.Named(name)).Count(name, ktable.NoExpiry())
	}
	home := func(t *processor.Topology) hourly { return countHours(from(t, "rows").GroupByKey()) }
	add, same := func(a, b int64) int64 { return a + b }, func(k hour, _ int64) hour { return k }
	for name, tt := range map[string]struct {
		define  func(*processor.Topology)
		without string // topics that leave the window out
	}{
		"alone":          {func(t *processor.Topology) { whole(t, "a") }, ""},
		"with its like":  {func(t *processor.Topology) { whole(t, "a").Join(whole(t, "b"), add) }, ""},
		"with a table":   {func(t *processor.Topology) { whole(t, "a").Join(home(t), add) }, "a"},
		"by foreign key": {func(t *processor.Topology) { whole(t, "a").JoinForeign("f", home(t), same, add) }, "f-subscription"},
		"through another": {func(t *processor.Topology) {
			a, b, row := whole(t, "a"), whole(t, "b"), func(_ opt.V[int64], n int64) int64 { return n }
			kstream.FromTable(a).JoinTable(b, row)
			kstream.FromTable(home(t)).JoinTable(a, row)
		}, "a b"},
		"after a join by foreign key": {func(t *processor.Topology) {
			whole(t, "a").JoinForeign("f", whole(t, "b"), same, add, ktable.Store("f")).Join(whole(t, "c"), add)
		}, ""},
		"only in a store of failed records": {func(t *processor.Topology) {
			kstream.FromTable(whole(t, "a")).Merge(kstream.FromTable(home(t))).
				TryMapValues(func(opt.V[int64]) (int64, error) { return 0, nil }).OnError(processor.Fail().RetryLater(time.Second))
		}, ""},
	} {
		top := processor.NewTopology("app")
		tt.define(top)
		_, err := plan.GraphOf(top).Build()
		check(t, err)
		var without []string
		for _, n := range plan.GraphOf(top).Nodes {
			if n.Kind == plan.Sink && n.KeySuffix > 0 {
				without = append(without, strings.TrimSuffix(strings.TrimPrefix(n.Topic, "app-"), "-repartition"))
			}
		}
		if got := strings.Join(without, " "); got != tt.without {
			t.Errorf("%s: %q leave the window out, want %q", name, got, tt.without)
		}
	}
}

func TestKeysThatCannotMeetAreFoundBeforeTheStart(t *testing.T) {
	accounts := topic.JSON[account, string]("accounts")
	renamed := accounts.KeySerde()
	renamed.Name = "my own"
	joined := func(keys serde.Serde[account]) func(*processor.Topology) {
		return func(t *processor.Topology) {
			from(t, "asks").SelectKey(toAccount).Keys(keys).JoinTable(ktable.From(t, "rows", accounts), concat, kstream.Named("by"))
		}
	}
	for name, tt := range map[string]struct {
		define     func(*processor.Topology)
		partitions int32
		finding    string
	}{
		"by type and JSON":     {joined(serde.Serde[account]{}), 2, `as msgpack-key({Name string}) and topic "accounts", which it is joined or aggregated with, as json`},
		"one partition":        {joined(serde.Serde[account]{}), 1, ""},
		"the topic's encoding": {joined(accounts.KeySerde()), 2, ""},
		"the same bytes":       {joined(renamed), 2, ""},
		"windows by type": {func(t *processor.Topology) {
			from(t, "asks").SelectKey(firstHour).JoinTable(countHours(from(t, "rows").GroupByKey()), func(string, int64) int { return 0 }, kstream.Named("by"))
		}, 2, `topic "rows", which it is joined or aggregated with, as string`},
		"two repartition topics": {func(t *processor.Topology) {
			other := from(t, "rows").SelectKey(toAccount).Keys(accounts.KeySerde())
			from(t, "asks").SelectKey(toAccount).Join("by", other, window.Within(time.Second), concat)
		}, 2, `topic "app-by-left-repartition", which it is joined or aggregated with`},
		"optional keys": {func(t *processor.Topology) {
			optional := topic.Of[opt.V[account], string]("accounts").Keys(opt.Serde(accounts.KeySerde()))
			from(t, "asks").SelectKey(func(_, name string) opt.V[account] { return opt.Some(account{name}) }).
				JoinTable(ktable.From(t, "rows", optional), concat, kstream.Named("by"))
		}, 2, "give the side whose key was changed"},
		"two named topics": {func(t *processor.Topology) {
			kstream.From(t, topic.Of[account, string]("asks")).JoinTable(ktable.From(t, "rows", accounts), concat)
		}, 2, "PartitionedBy(topic.Custom)"},
		"a store of the program's own": {func(t *processor.Topology) {
			shared := processor.AddStore(t, state.KeyValue[string, string]("shared"))
			from(t, "rows").Process("a", func(*processor.Context[string, string], processor.Record[string, string]) error { return nil }, shared)
			from(t, "asks").SelectKey(toAccount).Repartition("by").
				Process("b", func(*processor.Context[string, string], processor.Record[account, string]) error { return nil }, shared)
		}, 2, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c, top := newCluster(t), processor.NewTopology("app")
			tt.define(top)
			_, err := kadm.NewClient(c.client).CreateTopics(c.ctx, tt.partitions, 1, nil, "asks", "rows", accounts.Name())
			check(t, err)
			findings, err := top.Preflight(c.ctx, processor.Config{Brokers: []string{c.broker.Addr()}, Logger: c.log})
			check(t, err)
			findings = slices.DeleteFunc(findings, func(f processor.Finding) bool { return strings.Contains(f.Problem, "it is created") })
			if len(findings) != min(len(tt.finding), 1) {
				t.Fatalf("found %v, want %q", findings, tt.finding)
			}
			for _, f := range findings {
				if !strings.Contains(f.Problem, tt.finding) || !f.Fatal {
					t.Errorf("found %v (fatal: %v), want %q", f, f.Fatal, tt.finding)
				}
			}
		})
	}
}

func TestAnApplicationThatHasRunDoesNotGoOnWithKeysThatCannotMeet(t *testing.T) {
	c, top := newCluster(t), processor.NewTopology("app")
	from(top, "asks").SelectKey(toAccount).JoinTable(ktable.From(top, "rows", topic.JSON[account, string]("accounts")), concat, kstream.Named("by"))
	_, err := kadm.NewClient(c.client).CreateTopics(c.ctx, 2, 1, nil, "asks", "accounts", "app-by-repartition")
	check(t, err)
	findings, err := top.Preflight(c.ctx, processor.Config{Brokers: []string{c.broker.Addr()}, Logger: c.log})
	check(t, err)
	i := slices.IndexFunc(findings, func(f processor.Finding) bool {
		return strings.Contains(f.Problem, "which it is joined or aggregated with")
	})
	if i < 0 || !findings[i].Fatal {
		t.Errorf("found %+v, want the keys to be rejected", findings)
	}
}

func TestKeysWithASchemaAreComparedWithoutTheRegistry(t *testing.T) {
	keys := avro.Serde[account](schema.NewRegistry(schema.Config{URL: "http://127.0.0.1:0"}))
	for want, given := range []serde.Serde[account]{keys, {}} {
		top := processor.NewTopology("app")
		from(top, "asks").SelectKey(toAccount).Keys(given).
			JoinTable(ktable.From(top, "rows", topic.Of[account, string]("accounts").Keys(keys)), concat, kstream.Named("by"))
		p, err := plan.GraphOf(top).Build()
		check(t, err)
		if got := len(p.KeyConflicts()); got != want {
			t.Errorf("%d conflicts with keys as %q, want %d", got, given.Name, want)
		}
	}
}

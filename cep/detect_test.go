// SPDX-License-Identifier: Apache-2.0

package cep_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/topic"
)

type login struct {
	Kind    string `json:"kind"`
	Country string `json:"country"`
}

var (
	logins  = topic.JSON[string, login]("logins")
	alerts  = topic.Of[string, string]("alerts")
	expired = topic.Of[string, string]("expired")
)

func is(kind string) func(login) bool { return func(l login) bool { return l.Kind == kind } }

// takeover is three failures, no reset, and a success from another country.
var takeover = cep.Begin("failures", is("fail")).Times(3).
	NotFollowedBy("reset", is("reset")).
	FollowedBy("success", is("success")).
	With(func(l login, m cep.Match[login]) bool {
		last, _ := m.Last("failures")
		return l.Country != last.Country
	}).
	Within(10 * time.Minute)

// text lists the events of a match.
func text(m cep.Match[login]) string {
	var b strings.Builder
	for stage, l := range m.All() {
		fmt.Fprintf(&b, "%s:%s-%s ", stage, l.Kind, l.Country)
	}
	return strings.TrimSpace(b.String())
}

// An input is an event of a key in a second, or with a watermark's key none.
type input struct {
	second  int
	key     string
	kind    string
	country string
}

func pipe(d *testdriver.Driver, events ...input) {
	for _, e := range events {
		d.Pipe(logins, processor.Record[string, login]{Key: e.key, Value: login{e.kind, e.country}, Timestamp: int64(e.second) * 1000})
	}
}

func read(d *testdriver.Driver, t topic.Topic[string, string]) []string {
	var got []string
	for _, r := range d.ReadAll(t) {
		got = append(got, fmt.Sprintf("%d %s %s", r.Timestamp/1000, r.Key, r.Value))
	}
	return got
}

func TestDetect(t *testing.T) {
	topology := processor.NewTopology("security")
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "takeover", takeover, text).To(alerts)
	d := testdriver.New(t, topology)
	pipe(
		d,
		input{1, "ann", "fail", "de"}, input{2, "bob", "fail", "de"}, input{3, "ann", "fail", "de"}, input{4, "ann", "fail", "de"},
		input{5, "bob", "fail", "de"}, input{6, "bob", "fail", "de"}, input{7, "bob", "reset", "de"},
		input{8, "ann", "success", "fr"}, input{9, "bob", "success", "fr"},
		input{10, "carl", "fail", "de"}, input{11, "carl", "fail", "de"}, input{12, "carl", "fail", "de"},
		input{610, "carl", "success", "fr"}, // ten minutes after the first
	)
	want := []string{"8 ann failures:fail-de failures:fail-de failures:fail-de success:success-fr"}
	if diff := cmp.Diff(want, read(d, alerts)); diff != "" {
		t.Error(diff)
	}
}

func TestWhatDoesNotComeIsFoundWithoutAnotherEventOfTheKey(t *testing.T) {
	topology := processor.NewTopology("beats")
	silent := cep.Begin("beat", is("beat")).NotFollowedBy("next", is("beat")).Within(time.Minute)
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "silent", silent, text).To(alerts)
	d := testdriver.New(t, topology)
	pipe(
		d, input{1, "a", "beat", ""}, input{2, "b", "beat", ""}, input{30, "a", "beat", ""}, input{63, "c", "other", ""},
		input{64, "c", "other", ""}, input{95, "c", "other", ""},
	)
	want := []string{"62 b beat:beat-", "90 a beat:beat-"}
	if diff := cmp.Diff(want, read(d, alerts)); diff != "" {
		t.Error(diff)
	}
}

func TestPartialMatchesThatExpireAreAStream(t *testing.T) {
	topology := processor.NewTopology("orders")
	paid := cep.Begin("order", is("order")).FollowedBy("payment", is("payment")).Within(time.Minute)
	matches, late := cep.DetectExpired(kstream.From(topology, logins).GroupByKey(), "paid", paid, text, text)
	matches.To(alerts)
	late.To(expired)
	d := testdriver.New(t, topology)
	pipe(d, input{1, "a", "order", ""}, input{2, "b", "order", ""}, input{30, "a", "payment", ""}, input{70, "c", "other", ""})
	if diff := cmp.Diff([]string{"30 a order:order- payment:payment-"}, read(d, alerts)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{"62 b order:order-"}, read(d, expired)); diff != "" {
		t.Error(diff)
	}
}

func TestEventsWaitForEarlierOnes(t *testing.T) {
	topology := processor.NewTopology("ordered")
	ab := cep.Begin("a", is("a")).Next("b", is("b")).Within(time.Minute)
	var late []string
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "ab", ab, text, cep.Lateness(5*time.Second),
		cep.Late(func(s *kstream.KStream[string, login]) {
			s.Foreach(func(r processor.Record[string, login]) { late = append(late, r.Value.Kind) })
		})).To(alerts)
	d := testdriver.New(t, topology)
	pipe(
		d, input{10, "k", "b", "1"}, input{8, "k", "a", "1"}, input{16, "k", "a", "2"}, input{18, "k", "b", "2"},
		input{17, "k", "x", ""}, input{12, "k", "b", "late"}, input{40, "other", "x", ""},
	)
	if diff := cmp.Diff([]string{"10 k a:a-1 b:b-1"}, read(d, alerts)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{"b"}, late); diff != "" {
		t.Error(diff)
	}
}

func TestPartialMatchesHaveALimit(t *testing.T) {
	topology := processor.NewTopology("many")
	all := cep.Begin("a", is("a")).OneOrMore().Combinations().FollowedBy("b", is("b")).Within(time.Hour)
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "all", all, text, cep.Limit(20)).To(alerts)
	d := testdriver.New(t, topology)
	for i := range 1000 {
		pipe(d, input{i, "k", "a", ""})
	}
	pipe(d, input{1000, "k", "b", ""})
	d.Finish()
	if n := len(read(d, alerts)); n == 0 || n > 20 {
		t.Errorf("%d matches with a limit of 20 partial ones", n)
	}
}

func TestPatternsThatCannotBeAreRefused(t *testing.T) {
	a := cep.Begin("a", is("a"))
	for _, tt := range []struct {
		pattern cep.Pattern[login]
		want    string
	}{
		{a.FollowedBy("b", is("b")), "partial matches could wait forever"},
		{cep.Pattern[login]{}, "the pattern is empty"},
		{a.FollowedBy("a", is("b")).Within(1), `two stages are called "a"`},
		{a.NotFollowedBy("b", is("b")).Unbounded(), "needs Within"},
		{a.FollowedBy("b", is("b")).Within(1).AfterMatch(cep.SkipToFirst("c")), `AfterMatch names stage "c"`},
		{a.Until(is("b")).Within(1), "Until needs a repetition"},
	} {
		topology := processor.NewTopology("wrong")
		cep.Detect(kstream.From(topology, logins).GroupByKey(), "p", tt.pattern, text).To(alerts)
		if err := topology.Check(); err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), "detect_test.go") {
			t.Errorf("%v, want %q with this file", err, tt.want)
		}
	}
}

func TestALimitOfNothingIsNone(t *testing.T) {
	topology := processor.NewTopology("wrong")
	p := cep.Begin("a", is("a")).FollowedBy("b", is("b"))
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "p", p, text, cep.Limit(0)).To(alerts)
	if err := topology.Check(); err == nil || !strings.Contains(err.Error(), "partial matches could wait forever") {
		t.Errorf("%v, want that nothing bounds the partial matches", err)
	}
}

func TestLateRecordsOfOtherTypesAreRefused(t *testing.T) {
	topology := processor.NewTopology("wrong")
	p := cep.Begin("a", is("a")).Next("b", is("b")).Within(time.Minute)
	cep.Detect(kstream.From(topology, logins).GroupByKey(), "p", p, text, cep.Late(func(*kstream.KStream[int, login]) {})).To(alerts)
	if err := topology.Check(); err == nil || !strings.Contains(err.Error(), "Late has a stream of other types") {
		t.Errorf("%v, want what is wrong with Late", err)
	}
}

// The tables of docs/guide/patterns.md.
func TestWhatTheGuideSays(t *testing.T) {
	row := cep.Begin("b", is("b")).OneOrMore().Consecutive().Next("c", is("c")).Unbounded()
	three := []string{"b1 b2 b3 c1", "b2 b3 c1", "b3 c1"}
	ab := cep.Begin("a", is("a")).Unbounded()
	loose := cep.Begin("b", is("b")).OneOrMore().FollowedBy("c", is("c")).Unbounded()
	for i, tt := range []struct {
		events  string
		pattern cep.Pattern[login]
		want    []string
	}{
		{"a1 c1 b1 b2", ab.Next("b", is("b")), nil},
		{"a1 c1 b1 b2", ab.FollowedBy("b", is("b")), []string{"a1 b1"}},
		{"a1 c1 b1 b2", ab.FollowedByAny("b", is("b")), []string{"a1 b1", "a1 b2"}},
		{"b1 b2 c1", loose, []string{"b1 b2 c1", "b1 c1", "b2 c1"}},
		{"b1 b2 b3 c1", row, three},
		{"b1 b2 b3 c1", row.AfterMatch(cep.SkipToNext), three},
		{"b1 b2 b3 c1", row.AfterMatch(cep.SkipPastLast), three[:1]},
		{"b1 b2 b3 c1", row.AfterMatch(cep.SkipToFirst("b")), three},
		{"b1 b2 b3 c1", row.AfterMatch(cep.SkipToLast("b")), []string{"b1 b2 b3 c1", "b3 c1"}},
	} {
		topology := processor.NewTopology("guide")
		cep.Detect(kstream.From(topology, logins).GroupByKey(), "p", tt.pattern, func(m cep.Match[login]) string {
			var all []string
			for _, e := range m.All() {
				all = append(all, e.Kind+e.Country)
			}
			return strings.Join(all, " ")
		}).To(alerts)
		d := testdriver.New(t, topology)
		for n, e := range strings.Fields(tt.events) {
			pipe(d, input{n, "k", e[:1], e[1:]})
		}
		d.Finish()
		var got []string
		for _, r := range d.ReadAll(alerts) {
			got = append(got, r.Value)
		}
		slices.Sort(got)
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s, %+v:\n%s", tt.events, i, diff)
		}
	}
}

func TestAnEventThatBeginsNothingAllocatesNothing(t *testing.T) {
	if invariant.Enabled {
		t.Skip("checks allocate")
	}
	topology := processor.NewTopology("lean")
	cep.Detect(kstream.From(topology, topic.Of[int64, int64]("in")).GroupByKey(), "p",
		cep.Begin("one", func(n int64) bool { return n == 1 }).Next("two", func(n int64) bool { return n == 2 }).Within(time.Hour),
		func(m cep.Match[int64]) int64 { return 0 }, cep.Lateness(0)).To(topic.Of[int64, int64]("out"))
	d := testdriver.New(t, topology)
	key, value := make([]byte, 8), make([]byte, 8)
	r := processor.Record[[]byte, []byte]{Key: key, Value: value, Timestamp: 1}
	with := testing.AllocsPerRun(1000, func() {
		if err := d.PipeBytes("in", r); err != nil {
			t.Fatal(err)
		}
	})
	other := processor.NewTopology("bare")
	kstream.From(other, topic.Of[int64, int64]("in")).Filter(func(_, n int64) bool { return n == 1 }).To(topic.Of[int64, int64]("out"))
	d = testdriver.New(t, other)
	bare := testing.AllocsPerRun(1000, func() {
		if err := d.PipeBytes("in", r); err != nil {
			t.Fatal(err)
		}
	})
	if with > bare {
		t.Errorf("%v allocations per event, and %v without a pattern", with, bare)
	}
}

func TestDetectAllFindsWhatEachPatternFindsAlone(t *testing.T) {
	all := cep.Patterns[login]{
		"ab":   cep.Begin("a", is("a")).FollowedBy("b", is("b")).Within(time.Minute),
		"aab":  cep.Begin("a", is("a")).Times(2).FollowedBy("b", is("b")).Within(20 * time.Second).AfterMatch(cep.SkipPastLast),
		"ca":   cep.Begin("c", is("c")).NotFollowedBy("a", is("a")).Within(5 * time.Second),
		"best": cep.Begin("b", is("b")).OneOrMore().Greedy().Next("c", is("c")).Within(30 * time.Second).Preferred(),
	}
	r := rand.New(rand.NewPCG(7, 7))
	var events []input
	for i := range 2000 {
		events = append(events, input{i / 3, string("kl"[r.IntN(2)]), string("abcx"[r.IntN(4)]), ""})
	}
	named := func(m cep.Match[login]) string { return m.Pattern() + " " + text(m) }
	run := func(name string, patterns cep.Patterns[login]) []string {
		topology := processor.NewTopology("all")
		matches, lost := cep.DetectAllExpired(kstream.From(topology, logins).GroupByKey(), name, patterns, named, named)
		matches.To(alerts)
		lost.To(expired)
		d := testdriver.New(t, topology)
		pipe(d, events...)
		return append(read(d, alerts), read(d, expired)...)
	}
	var want []string
	for name, p := range all {
		found := run(name, cep.Patterns[login]{name: p})
		if len(found) < 20 {
			t.Errorf("%s: only %d results", name, len(found))
		}
		want = append(want, found...)
	}
	got := run("all", all)
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAConditionOfSeveralPatternsIsAskedOnceAnEvent(t *testing.T) {
	asked := 0
	conditions := cep.Conditions[login]{"a": cep.If(func(l login) bool { asked++; return l.Kind == "a" }), "b": cep.If(is("b"))}
	all := cep.Patterns[login]{}
	for i := range 100 {
		p, err := cep.Parse(fmt.Sprintf("a{%d} -> b within 1m", i+1), conditions)
		if err != nil {
			t.Fatal(err)
		}
		all[fmt.Sprint(i)] = p
	}
	topology := processor.NewTopology("rules")
	cep.DetectAll(kstream.From(topology, logins).GroupByKey(), "rules", all, text).To(alerts)
	d := testdriver.New(t, topology)
	pipe(d, input{1, "k", "a", ""}, input{2, "k", "a", ""}, input{3, "k", "b", ""})
	d.Finish()
	if n := len(read(d, alerts)); n != 3 {
		t.Errorf("%d matches, want a1 b, a2 b and a1 a2 b", n)
	}
	if asked != 3 {
		t.Errorf("the condition was asked %d times for 3 events", asked)
	}
}

func TestAPatternThatWasChangedFinishesWhatItHasBegun(t *testing.T) {
	before := cep.Begin("a", is("a")).FollowedBy("b", is("b")).Within(time.Hour)
	now := cep.Begin("a", is("a")).FollowedBy("b", is("b")).FollowedBy("c", is("c")).Within(time.Hour)
	build := func(p cep.Pattern[login], options ...cep.OptionFor[login]) *processor.Topology {
		topology := processor.NewTopology("changes")
		cep.Detect(kstream.From(topology, logins).GroupByKey(), "p", p, text, append(options, cep.Lateness(0))...).To(alerts)
		return topology
	}
	for _, tt := range []struct {
		what    string
		options []cep.OptionFor[login]
		want    []string
	}{
		{"drained", []cep.OptionFor[login]{cep.Drain("p", before)}, []string{"4 k a:a-1 b:b-2", "6 k a:a-2 b:b-2 c:c-2"}},
		{"dropped", []cep.OptionFor[login]{cep.DropChanged()}, []string{"6 k a:a-2 b:b-2 c:c-2"}},
	} {
		stores := pebble.At(t.TempDir())
		t.Run(tt.what+", before", func(t *testing.T) {
			d := testdriver.New(t, build(before), processor.Config{Stores: stores})
			pipe(d, input{1, "k", "a", "1"})
			d.Commit()
		})
		t.Run(tt.what, func(t *testing.T) {
			d := testdriver.New(t, build(now, tt.options...), processor.Config{Stores: stores})
			pipe(d, input{3, "k", "a", "2"}, input{4, "k", "b", "2"}, input{6, "k", "c", "2"})
			if diff := cmp.Diff(tt.want, read(d, alerts)); diff != "" {
				t.Error(diff)
			}
		})
		if err := stores.Close(); err != nil {
			t.Error(err)
		}
	}
}

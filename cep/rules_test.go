// SPDX-License-Identifier: Apache-2.0

package cep_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

var (
	rules = topic.JSON[string, cep.Rule]("rules")
	kinds = cep.Conditions[login]{
		"a": cep.If(is("a")), "b": cep.If(is("b")), "c": cep.If(is("c")),
		"fragile": cep.If(func(l login) bool { return l.Country[0] == 'x' }),
		"after-z": cep.IfSeen(func(_ login, m cep.Match[login]) bool { return m.Of("z")[0].Kind != "" }),
	}
)

// ofKind is a language whose expressions are kinds of events.
func ofKind(expression string) (cep.Condition[login], error) {
	if len(expression) != 1 {
		return cep.Condition[login]{}, errors.New("a kind is one letter")
	}
	return cep.If(is(expression)), nil
}

func versioned(m cep.Match[login]) string {
	return fmt.Sprintf("%s v%d since %d: %d-%d", m.Pattern(), m.Version(), m.Since().Unix(), m.Begin().Unix(), m.End().Unix())
}

func ruled(t *testing.T, options ...cep.OptionFor[login]) *testdriver.Driver {
	t.Helper()
	top := processor.NewTopology("rules")
	from := cep.Rules[login]{Topic: rules.Name(), Conditions: kinds, Language: ofKind}
	cep.DetectFrom(kstream.From(top, logins).GroupByKey(), "found", from, versioned, options...).To(alerts)
	return testdriver.New(t, top)
}

func publish(d *testdriver.Driver, second int, name string, r cep.Rule) {
	d.Pipe(rules, processor.Record[string, cep.Rule]{Key: name, Value: r, Timestamp: int64(second) * 1000})
}

// play pipes one event of ann for each letter, a second apart.
func play(d *testdriver.Driver, from int, letters string) {
	for i, kind := range letters {
		pipe(d, input{second: from + i, key: "ann", kind: string(kind)})
	}
}

func wantAlerts(t *testing.T, d *testdriver.Driver, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, read(d, alerts)); diff != "" {
		t.Errorf("alerts (-want +got):\n%s", diff)
	}
}

func TestAVersionHoldsFromItsTimeAndOlderOnesDrain(t *testing.T) {
	d := ruled(t)
	publish(d, 2, "r", cep.Rule{Pattern: "a -> b within 1m"})
	publish(d, 3, "r", cep.Rule{From: time.Unix(5, 0), Pattern: "a -> x within 1m", Conditions: map[string]string{"x": "c"}})
	publish(d, 9, "r", cep.Rule{From: time.Unix(1, 0), Off: true})
	play(d, 0, "aaxxaaxbaacbc")
	wantAlerts(t, d, "7 ann r v1 since 2: 4-7", "10 ann r v2 since 5: 5-10", "10 ann r v2 since 5: 8-10")
}

func TestALaterVersionCancelsOneThatHasNotBegun(t *testing.T) {
	d := ruled(t)
	publish(d, 0, "r", cep.Rule{From: time.Unix(4, 0), Pattern: "a within 1m"})
	publish(d, 1, "r", cep.Rule{Version: 7, Pattern: "b within 1m"})
	play(d, 4, "ab")
	wantAlerts(t, d, "5 ann r v7 since 1: 5-5")
}

func TestATombstoneEndsARule(t *testing.T) {
	d := ruled(t)
	publish(d, 0, "r", cep.Rule{Pattern: "a within 1m"})
	if err := d.PipeBytes(rules.Name(), processor.Record[[]byte, []byte]{Key: []byte("r"), Timestamp: 1000}); err != nil {
		t.Fatal(err)
	}
	play(d, 0, "aa")
	wantAlerts(t, d, "0 ann r v1 since 0: 0-0")
}

func TestARejectedRecordLeavesTheRuleAsItWas(t *testing.T) {
	d := ruled(t)
	publish(d, 0, "r", cep.Rule{Version: 2, Pattern: "a within 1m"})
	bad := []string{
		``, `null`, `b within 1m`, `{"patern":"b within 1m"}`, `{"pattern":"b ->"}`, `{"pattern":"nope within 1m"}`,
		`{"pattern":"b"}`, `{"pattern":"b unbounded"}`, `{"pattern":"b within 25h"}`, `{"pattern":"b{600} within 1m"}`,
		`{"version":2,"pattern":"b within 1m"}`, `{"off":true,"pattern":"b within 1m"}`, `{"from":"today","pattern":"b within 1m"}`,
		`{"pattern":"x within 1m","conditions":{"x":"long"}}`, `{"pattern":"b within 1m","conditions":{"b":"c"}}`, "\xff",
	}
	var stages []string
	for i := range 101 {
		stages = append(stages, fmt.Sprintf("s%d:b", i))
	}
	bad = append(bad, `{"pattern":"`+strings.Join(stages, ",")+` within 1m"}`)
	for _, value := range bad {
		if err := d.PipeBytes(rules.Name(), processor.Record[[]byte, []byte]{Key: []byte("r"), Value: []byte(value)}); err != nil {
			t.Fatalf("%s: %v", value, err)
		}
	}
	if err := d.PipeBytes(rules.Name(), processor.Record[[]byte, []byte]{Value: []byte(`{"pattern":"b within 1m"}`)}); err != nil {
		t.Fatalf("without a key: %v", err)
	}
	play(d, 0, "ab")
	wantAlerts(t, d, "0 ann r v2 since 0: 0-0")
	if got := d.Dropped()["failed: process"]; got != int64(len(bad)+1) {
		t.Errorf("%d records are rejected, want %d: %v", got, len(bad)+1, d.Dropped())
	}
}

func TestAFailingRuleLeavesTheOthersAlone(t *testing.T) {
	d := ruled(t)
	publish(d, 0, "first", cep.Rule{Pattern: "fragile -> b within 1m"})
	publish(d, 0, "good", cep.Rule{Pattern: "a -> b within 1m"})
	publish(d, 0, "seen", cep.Rule{Pattern: "a -> after-z within 1m"})
	publish(d, 0, "skips", cep.Rule{Pattern: "a -> b within 1m skip to first a or fail"})
	play(d, 0, "ab")
	wantAlerts(t, d, "1 ann good v1 since 0: 0-1")
}

// The partial matches of a key must fit into one changelog record, whatever the rules are.
func TestARunawayRuleLosesItsOwnPartialMatches(t *testing.T) {
	for _, runaway := range []string{"b+ -> x:a & b within 1h", "b+ combinations -> x:a & b within 1h", "b+ -> x:a & b within 1h preferred"} {
		top := processor.NewTopology("rules")
		from := cep.Rules[login]{Topic: rules.Name(), Conditions: kinds}
		cep.DetectFrom(kstream.From(top, logins).GroupByKey(), "found", from, versioned, cep.Lateness(0)).To(alerts)
		d := testdriver.New(t, top)
		publish(d, 0, "good", cep.Rule{Pattern: "a -> c within 1h"})
		publish(d, 0, "runaway", cep.Rule{Pattern: runaway})
		play(d, 0, "a")
		for i := range 100 {
			pipe(d, input{second: 1 + i, key: "ann", kind: "b", country: strings.Repeat("x", 1000)})
		}
		play(d, 101, "c")
		wantAlerts(t, d, "101 ann good v1 since 0: 0-101")
		if d.Dropped()["partial match over the limit"] == 0 {
			t.Errorf("%s: nothing is dropped", runaway)
		}
	}
}

// Each version finds what a fixed pattern finds over the events from its time on, without the matches that start after
// its end. The events of different keys are out of order, and rules arrive between them.
func TestVersionsEqualFixedPatterns(t *testing.T) {
	texts := []string{
		"a -> b within 9s", "a{2} without c -> b within 20s", "(a | b), c within 5s", "a -> !b within 4s",
		"_ ->> c within 3s", "a+ -> c within 7s", "",
	}
	type version struct {
		name, text          string
		number, from, until int
	}
	for _, seed := range testkit.Seeds(t, 5) {
		r, d := rand.New(rand.NewPCG(seed, 1)), ruled(t, cep.Lateness(0))
		var events []input
		var versions []*version
		last, clocks := map[string]*version{}, [3]int{}
		for now := range 400 {
			v := &version{name: fmt.Sprint("r", r.IntN(5)), text: texts[r.IntN(len(texts))], number: now + 1, from: now, until: 1e6}
			if before := last[v.name]; before != nil {
				before.until = now
			}
			last[v.name], versions = v, append(versions, v)
			publish(d, now, v.name, cep.Rule{Version: int64(v.number), Pattern: v.text, Off: v.text == ""})
			for key := range clocks {
				if clocks[key] = max(clocks[key], now-r.IntN(2)); r.IntN(3) > 0 {
					events = append(events, input{second: clocks[key], key: fmt.Sprint("k", key), kind: string("abc"[r.IntN(3)])})
					pipe(d, events[len(events)-1])
				}
			}
		}
		d.Finish()
		var want []string
		for _, v := range versions {
			if v.text != "" {
				want = append(want, fixedAlerts(t, v.text, events, v.from, v.until, fmt.Sprintf("%s v%d since %d", v.name, v.number, v.from))...)
			}
		}
		got := read(d, alerts)
		slices.Sort(got)
		slices.Sort(want)
		if diff := cmp.Diff(want, got); diff != "" || len(want) < 100 {
			t.Fatalf("seed %d, %d matches (-want +got):\n%s", seed, len(want), diff)
		}
	}
}

// fixedAlerts runs a fixed pattern over the events from a second on, and returns the matches that start before another.
func fixedAlerts(t *testing.T, text string, events []input, from, until int, label string) []string {
	t.Helper()
	p, err := cep.Parse(text, kinds)
	if err != nil {
		t.Fatal(err)
	}
	top := processor.NewTopology("fixed")
	cep.Detect(kstream.From(top, logins).GroupByKey(), "found", p, func(m cep.Match[login]) string {
		if m.Begin().Unix() >= int64(until) {
			return ""
		}
		return fmt.Sprintf("%s: %d-%d", label, m.Begin().Unix(), m.End().Unix())
	}, cep.Lateness(0)).Filter(func(_, alert string) bool { return alert != "" }).To(alerts)
	d := testdriver.New(t, top)
	for _, e := range events {
		if e.second >= from && e.second < until+25 {
			pipe(d, e)
		}
	}
	d.Finish()
	return read(d, alerts)
}

func TestOldVersionsAreReleased(t *testing.T) {
	var compiled []weak.Pointer[string]
	language := func(expression string) (cep.Condition[login], error) {
		kind := &expression
		compiled = append(compiled, weak.Make(kind))
		return cep.If(func(l login) bool { return l.Kind == *kind }), nil
	}
	top := processor.NewTopology("rules")
	from := cep.Rules[login]{Topic: rules.Name(), Language: language}
	cep.DetectFrom(kstream.From(top, logins).GroupByKey(), "found", from, versioned, cep.Lateness(0)).To(alerts)
	d := testdriver.New(t, top)
	for now := range 1000 {
		publish(d, now, "r", cep.Rule{Pattern: "x -> y:x within 2s", Conditions: map[string]string{"x": "a"}})
		play(d, now, "a")
	}
	runtime.GC()
	alive := len(slices.DeleteFunc(compiled, func(p weak.Pointer[string]) bool { return p.Value() == nil }))
	if found := len(read(d, alerts)); alive == 0 || alive > 100 || found != 999 {
		t.Errorf("%d of 1000 versions are in memory after %d matches", alive, found)
	}
}

// The store of rules is read again if a program may judge the records differently.
func TestTheStoreOfRulesDependsOnTheProgram(t *testing.T) {
	type renamed struct {
		Kind    string `json:"type"`
		Country string `json:"country"`
	}
	formats := []string{
		bookFormat(t, cep.Rules[login]{}), bookFormat(t, cep.Rules[login]{Conditions: kinds}),
		bookFormat(t, cep.Rules[login]{MaxWithin: time.Hour}), bookFormat(t, cep.Rules[login]{Language: ofKind}),
		bookFormat(t, cep.Rules[renamed]{Language: func(string) (c cep.Condition[renamed], _ error) { return c, nil }}),
	}
	if again := bookFormat(t, cep.Rules[login]{Conditions: kinds}); again != formats[1] {
		t.Errorf("one program has the formats %s and %s", formats[1], again)
	}
	if slices.Sort(formats); len(slices.Compact(slices.Clone(formats))) != len(formats) {
		t.Errorf("two programs have the same format: %q", formats)
	}
}

func bookFormat[T any](t *testing.T, from cep.Rules[T]) string {
	t.Helper()
	top := processor.NewTopology("rules")
	from.Topic = rules.Name()
	cep.DetectFrom(kstream.From(top, topic.JSON[string, T]("in")).GroupByKey(), "found", from, cep.Match[T].Pattern).To(alerts)
	for _, n := range plan.GraphOf(top).Nodes {
		if n.Name == "found-rules" {
			return n.Stores[0].Empty().Serdes()
		}
	}
	t.Fatal("there is no store of rules")
	return ""
}

func TestWithoutForbidsEventsBetweenRepetitions(t *testing.T) {
	d := ruled(t)
	publish(d, 0, "r", cep.Rule{Pattern: "a{3} without b -> c within 1m"})
	play(d, 0, "aabaxaxabc")
	wantAlerts(t, d, "9 ann r v1 since 0: 3-9")
}

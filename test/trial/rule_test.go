// SPDX-License-Identifier: Apache-2.0

package trial_test

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/topodiff"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/trial"
)

var prices = cep.Conditions[order]{
	"cheap":   cep.If(func(o order) bool { return o.Cents < 100 }),
	"dear":    cep.If(func(o order) bool { return o.Cents >= 400 }),
	"fragile": cep.If(func(o order) bool { return 1/(o.ID%100) > 1 }),
}

func (s *shop) ruled(rules string, conditions cep.Conditions[order]) *processor.Topology {
	t, orders := s.source()
	grouped := orders.GroupBy("by-customer", func(_ string, o order) string { return o.Customer })
	found := cep.DetectFrom(grouped, "found", cep.Rules[order]{Topic: s.name(rules), Conditions: conditions}, func(m cep.Match[order]) string {
		return fmt.Sprint(m.Pattern(), " v", m.Version())
	}, cep.Lateness(grace*time.Millisecond))
	found.To(topic.Of[string, string](s.name("found")))
	found.Foreach(func(processor.Record[string, string]) { s.effects.Add(1) })
	return t
}

// cheapThenDear finds naively, for each cheap order in a range of time, the customer's next dear order within five
// minutes. It also returns the times of the cheap orders that have none.
func (s *shop) cheapThenDear(from, until int64) (matches []string, alone []int64) {
	orders := slices.SortedFunc(slices.Values(s.orders), func(a, b order) int { return cmp.Compare(a.At, b.At) })
	for i, first := range orders {
		if first.Cents >= 100 || first.At < from {
			continue
		}
		next := slices.IndexFunc(orders[i:], func(o order) bool {
			return o.Customer == first.Customer && o.Cents >= 400 && o.At < min(first.At+5*minute, until)
		})
		if next < 0 {
			alone = append(alone, first.At)
		} else {
			matches = append(matches, fmt.Sprintf("%d %q cheap %d dear %d", orders[i+next].At, first.Customer, first.ID, orders[i+next].ID))
		}
	}
	return matches, alone
}

// tryRule returns the report, and all matches in the format of cheapThenDear.
func (s *shop) tryRule(t *processor.Topology, pattern string, options trial.Options) (report trial.Report, matches []string) {
	s.Helper()
	options.Rule, options.OnMatch = &trial.Rule{Pattern: pattern}, func(m trial.Match) error {
		text := fmt.Sprintf("%d %s", m.Timestamp, []byte(m.Key))
		for _, e := range m.Events {
			var o order
			if err := json.Unmarshal(e.Value, &o); err != nil {
				return err
			}
			text += fmt.Sprint(" ", e.Stage, " ", o.ID)
		}
		matches = append(matches, text)
		return nil
	}
	report, err := millrace.Trial(s.Context(), t, s.cfg, options)
	if err != nil {
		s.Fatal(err)
	}
	if !slices.IsSortedFunc(matches, func(a, b string) int { return cmp.Compare(a[:13], b[:13]) }) || report.Matches.Count != int64(len(matches)) {
		s.Errorf("the matches are out of order, or are not %d: %q", report.Matches.Count, matches)
	}
	return report, slices.Sorted(slices.Values(matches))
}

func TestARuleIsTriedOnHistory(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	tryRules(s)
	if topics := must(s.admin.ListTopics(t.Context())).Names(); len(topics) != 1 || s.effects.Load() != 0 {
		t.Errorf("the trials have left the topics %q and %d effects", topics, s.effects.Load())
	}
}

func TestIntegrationARuleIsTriedOnApacheKafka(t *testing.T) {
	tryRules(newShop(t, kafkatest.Shared(t).Addr))
}

func tryRules(s *shop) {
	s.produce(3000)
	top := s.ruled("rules", prices) // it serves several trials
	const pattern = "cheap -> dear within 5m"
	want, alone := s.cheapThenDear(0, math.MaxInt64)
	if _, got := s.tryRule(top, pattern, trial.Options{}); !slices.Equal(got, slices.Sorted(slices.Values(want))) || len(want) < 100 {
		s.Errorf("over all input, the matches are\n%q, want\n%q", got, want)
	}
	from, until := s.start+20*minute, s.start+40*minute
	want, _ = s.cheapThenDear(from, until)
	report, got := s.tryRule(top, pattern, trial.Options{From: time.UnixMilli(from), Until: time.UnixMilli(until)})
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) || report.Records > 1900 {
		s.Errorf("in a range, %d records have the matches\n%q, want fewer than 1900 with\n%q", report.Records, got, want)
	}

	report, _ = s.tryRule(top, "(cheap | fragile) -> !dear within 5m", trial.Options{})
	certain := int64(slices.IndexFunc(alone, func(at int64) bool { return at+5*minute > s.closedBy() }))
	if m := report.Matches; m.Count != certain || m.Count+m.Pending != int64(len(alone)) || m.Failures < 30 || !strings.Contains(m.LastFailure, "divide by zero") {
		s.Errorf("the absences are %d with %d pending and %d failures (%s), want %d of %d with 30", m.Count, m.Pending, m.Failures, m.LastFailure, certain, len(alone))
	}
}

func TestANewVersionIsTriedWithTheRulesOfEachTime(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	must(s.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, s.name("rules")))
	for i, pattern := range []string{"cheap -> dear within 5m", "no good", "dear{2} within 5m"} {
		must(s.client.ProduceSync(t.Context(), &kgo.Record{
			Topic: s.name("rules"), Key: []byte("r"), Value: must(json.Marshal(cep.Rule{Pattern: pattern})), Timestamp: time.UnixMilli(s.start + int64(i)*10*minute),
		}).First())
	}
	s.produce(2000)
	s.deploy(s.ruled("rules", prices), processor.End{})
	report := s.wantNoDifference(s.ruled("rules", prices), trial.Options{From: time.UnixMilli(s.start + 15*minute)})
	if s.result(report, "found").Equal < 50 || len(report.Notes) > 0 {
		t.Errorf("want at least 50 equal matches and no note:\n%v", report)
	}

	old := must(s.ruled("rules", prices).Describe())
	for want, now := range map[string]*processor.Topology{
		"no longer hold": s.ruled("other-rules", prices), "checked again": s.ruled("rules", cep.Conditions[order]{"dear": prices["dear"]}),
	} {
		if diff := topodiff.Compare(old, must(now.Describe())).String(); !strings.Contains(diff, want) {
			t.Errorf("the diff lacks %q:\n%s", want, diff)
		}
		if report, _ := s.try(now, trial.Options{}); s.result(report, "found").Missing == 0 {
			t.Errorf("with rules that are %s, no match is missing:\n%v", want, report)
		}
	}
}

func TestRulesAreReadFromAFile(t *testing.T) {
	t.Parallel()
	s, dir := newShop(t, bundled(t)), t.TempDir()
	file := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	orders := millrace.File{Topic: s.name("orders"), Path: file("orders.csv", "__key,id,customer,cents,at\nk,1,ann,5,1000\nk,2,ann,500,2000\nk,3,ann,5,4000\nk,4,ann,500,5000\n")}
	for _, rules := range []millrace.File{
		{Path: file("rules.jsonl", `{"__key":"r","pattern":"cheap within 1m"}
{"__key":"misspelt","form":"2040-01-01T00:00:00Z","pattern":"dear within 1m"}
{"__key":"r","version":5,"from":"1970-01-01T00:00:03Z","pattern":"dear within 1m"}`)},
		{Path: file("rules.csv", "__key,version,from,pattern\nr,,,cheap within 1m\nr,5,1970-01-01T00:00:03Z,dear within 1m\n")},
		{Path: file("topic.jsonl", `{"timestamp":500,"key":"r","value":"{\"pattern\":\"cheap within 1m\"}"}
{"timestamp":9,"key":"r","value":"{"}
{"timestamp":3000,"key":"r","value":"{\"version\":5,\"pattern\":\"dear within 1m\"}"}`), Options: map[string]string{
			"key": "key", "value": "value", "time": "timestamp", "time.format": "unixms",
		}},
	} {
		rules.Topic = s.name("rules")
		out := millrace.File{Topic: s.name("found"), Path: filepath.Join(dir, "found.csv"), Options: map[string]string{"time": "none"}}
		if _, err := millrace.RunFiles(t.Context(), s.ruled("rules", prices), s.cfg, millrace.Files{Inputs: []millrace.File{orders, rules}, Outputs: []millrace.File{out}}); err != nil {
			t.Fatal(err)
		}
		if got, want := string(must(os.ReadFile(out.Path))), "__key,value\nann,r v1\nann,r v5\n"; got != want {
			t.Errorf("with %s, the output is %q, want %q", filepath.Base(rules.Path), got, want)
		}
	}
}

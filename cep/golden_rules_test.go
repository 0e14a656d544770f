// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/golden"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

// Flink's vectors also pass if their patterns arrive as text, through a topic of rules.
func TestGoldenRules(t *testing.T) {
	golden.Vectors(t, "cep", func(string) bool { return true }, func(t *testing.T, v *vector) {
		p, conditions := v.whole(t), Conditions[vEvent]{}
		name(p.stages, conditions)
		matches, timeouts, rejected := v.throughTopic(t, p.String(), conditions)
		if invalid := v.Error != nil && v.Error.At == "pattern build/compile"; invalid != rejected {
			t.Fatalf("%s: rejected: %v, want %v", p, rejected, invalid)
		}
		switch {
		case wrong[v.ID] != "":
			v.judge(t, p, matches)
		case v.Error != nil: // Flink's job has failed, and a rule goes on
			matches = matches[:min(len(matches), len(v.Matches))]
			fallthrough
		default:
			if diff := difference(anyStep(v.Matches), matches, true); diff != "" {
				t.Errorf("%s: matches:\n%s", p, diff)
			}
		}
		if v.Error == nil && wrong[v.ID] == "" {
			v.compareTimeouts(t, anyStep(v.Timeouts), timeouts)
		}
	})
}

func anyStep(all []vMatch) []vMatch {
	for i := range all {
		all[i].Step = 0
	}
	return all
}

// throughTopic publishes a rule, and then the events that Flink has matched.
func (v *vector) throughTopic(t *testing.T, text string, conditions Conditions[vEvent]) (matches, timeouts []vMatch, rejected bool) {
	t.Helper()
	in, rules, top := topic.JSON[string, vEvent]("events"), topic.JSON[string, Rule]("rules"), processor.NewTopology("golden")
	show := func(m Match[vEvent]) vMatch { return shown("", result[vEvent]{names: m.names, node: m.last}, 0) }
	found, expired := DetectFromExpired(kstream.From(top, in).GroupByKey(), "found",
		Rules[vEvent]{Topic: rules.Name(), Conditions: conditions}, show, show, Lateness(0), Limit(defaultLimit))
	found.To(topic.JSON[string, vMatch]("matches"))
	expired.To(topic.JSON[string, vMatch]("timeouts"))
	d := testdriver.New(t, top)
	d.Pipe(rules, processor.Record[string, Rule]{Key: "p", Value: Rule{Pattern: text}})
	rejected = len(d.Dropped()) > 0

	var events []vEvent
	watermark := int64(math.MinInt64)
	for _, step := range v.Steps {
		if step.Event == nil {
			watermark = *step.Watermark
		} else if step.Event.TS > watermark {
			events = append(events, *step.Event)
		}
	}
	slices.SortStableFunc(events, func(a, b vEvent) int { return cmp.Compare(a.TS, b.TS) })
	for _, e := range events {
		if e.TS <= watermark {
			d.Pipe(in, processor.Record[string, vEvent]{Key: e.Key, Value: e, Timestamp: e.TS})
		}
	}
	if watermark >= 0 {
		d.AdvanceStreamTime(min(watermark, 1e9))
	}
	read := func(name string) (all []vMatch) {
		for _, r := range d.ReadAll(topic.JSON[string, vMatch](name)) {
			all = append(all, vMatch{Match: r.Value.Match, Key: r.Key, TS: r.Timestamp})
		}
		return all
	}
	return read("matches"), read("timeouts"), rejected
}

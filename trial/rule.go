// SPDX-License-Identifier: Apache-2.0

package trial

import (
	"encoding/json/jsontext"
	"fmt"
	"strings"
	"time"
)

// A Rule is a candidate for the topic of cep.DetectFrom. In its trial it is the only rule, and holds from
// [Options.From] on.
type Rule struct {
	// Detection is the name that was passed to DetectFrom. Default: the topology's only one.
	Detection string `json:"detection,omitzero"`
	// Name is what Match.Pattern returns. Default: "candidate".
	Name string `json:"name,omitzero"`
	// Pattern is in the syntax of cep.Parse. Required.
	Pattern string `json:"pattern"`
	// Conditions are the rule's own, as in cep.Rule. Default: none.
	Conditions map[string]string `json:"conditions,omitempty"`
}

// Matches is the outcome of the trial of a [Rule].
type Matches struct {
	Rule  string `json:"rule"`
	Count int64  `json:"count"`
	// Pending matches are not counted, because later input could prevent them: they end with an absence whose time has
	// not passed, or their events come from windows that are still open.
	Pending int64 `json:"pending"`
	// Dropped is the number of partial matches that exceeded a limit.
	Dropped int64 `json:"dropped"`
	// Failures counts the conditions that failed, and so were not met. LastFailure has the cause of one.
	Failures    int64  `json:"failures"`
	LastFailure string `json:"lastFailure,omitzero"`
	// Examples has the first ten matches.
	Examples []Match `json:"examples"`
}

// A Match is a match of a [Rule]. Keys and values are JSON, and timestamps are ms since the Unix epoch.
type Match struct {
	Key       jsontext.Value `json:"key"`
	Timestamp int64          `json:"timestamp"`
	Events    []Event        `json:"events"`
}

// An Event is one event of a [Match].
type Event struct {
	Stage     string         `json:"stage"`
	Timestamp int64          `json:"timestamp"`
	Value     jsontext.Value `json:"value"`
}

// ruleText is [Report.String] for the trial of a rule.
func (r Report) ruleText() string {
	var b strings.Builder
	m := r.Matches
	fmt.Fprintf(&b, "Trial of rule %q in %s over %d input records\n", m.Rule, r.Application, r.Records)
	for _, match := range m.Examples {
		fmt.Fprintf(&b, "\n%s at %s\n", brief(match.Key, 0), timeText(match.Timestamp))
		for _, e := range match.Events {
			fmt.Fprintf(&b, "  %s  %s  %s\n", timeText(e.Timestamp), brief([]byte(e.Stage), 0), brief(e.Value, 0))
		}
	}
	r.writeNotes(&b)
	fmt.Fprintf(&b, "\nMatches: %d.", m.Count)
	if m.Count > int64(len(m.Examples)) {
		fmt.Fprintf(&b, " The first %d are shown.", len(m.Examples))
	}
	if m.Pending > 0 {
		fmt.Fprintf(&b, " Pending matches: %d.", m.Pending)
	}
	if m.Dropped > 0 {
		fmt.Fprintf(&b, " Partial matches dropped at a limit: %d.", m.Dropped)
	}
	if m.Failures > 0 {
		fmt.Fprintf(&b, " Failures: %d, such as: %s", m.Failures, brief([]byte(m.LastFailure), 0))
	}
	return b.String()
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }

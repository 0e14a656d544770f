// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testkit/joinmodel"
)

// In Kafka Streams a session is joined as long as its store has it: one ms too short with
// the default retention, and long after it has closed, and come out, with another. So
// what a key's sessions are depends on the records of other keys. A naiveSession here is
// joined until it closes. Vectors in which that makes a difference get their results
// from here; the others stay as Kafka Streams has them.

// A sessionRule is what a topology of sessions does.
type sessionRule struct {
	grace    int64
	final    bool // results come when sessions close
	interval int64
	keep     int64 // how long its rows are kept
	first    any
	step     func(a any, v *string) any
	merge    func(a, b any) any
	signs    map[string]string // of cogrouped streams: what stands before the values of each
}

const goldenGap = 5

var concatSessions = sessionRule{
	step: func(a any, v *string) any {
		switch {
		case v != nil && a != nil:
			return a.(string) + *v
		case v != nil:
			return *v
		case a != nil:
			return a.(string) + "null"
		default:
			return nil
		}
	},
	merge: func(a, b any) any { return a.(string) + b.(string) },
}

func (v *vector) sessionRule() (rule sessionRule, ok bool) {
	rule = concatSessions
	switch id := v.TopologyID; id {
	case "session_count_g0", "session_count_g5":
		rule.grace = v.numbers()["g"]
		rule.step = func(a any, _ *string) any { n, _ := a.(float64); return n + 1 }
		rule.merge = func(a, b any) any { return a.(float64) + b.(float64) }
	case "session_reduce":
		rule.grace = 20
	case "session_aggregate":
		rule.grace, rule.first = 20, ""
		rule.merge = func(a, b any) any { return "(" + a.(string) + "+" + b.(string) + ")" }
	case "cogroup_session":
		rule.grace, rule.first, rule.signs = 10, "", map[string]string{"in": "<", "in2": ">"}
		rule.merge = func(a, b any) any { return a.(string) + "|" + b.(string) }
	case "suppress_close_session":
		rule.grace = 5
	case "final_session", "final_session_throttled":
		rule.grace, rule.final, rule.keep = 5, true, 100_000
		rule.interval = v.config().EmitInterval.Milliseconds()
	default:
		return rule, false
	}
	rule.keep = max(rule.keep, goldenGap+rule.grace)
	return rule, true
}

type ruledSession struct {
	vectorRow
	sent bool
}

// rightSessions replaces what v expects if Kafka Streams joined sessions by another rule.
func (v *vector) rightSessions() {
	rule, ok := v.sessionRule()
	if !ok {
		return
	}
	var all []*ruledSession
	var outs []vectorOutput
	var dropped, now, wall, next int64
	differs := rule.signs != nil && v.behindAnother(rule.grace)
	for i, s := range v.Steps {
		switch {
		case s.Clock != nil:
			wall += *s.Clock
			continue
		case s.Pipe.Key == nil:
			dropped++
			continue
		}
		now = max(now, s.Pipe.TS)
		differs = differs || !rule.final && len(s.Pipe.Headers) > 0 // Kafka Streams drops them
		open := now - goldenGap - rule.grace
		in := &ruledSession{vectorRow: vectorRow{Key: *s.Pipe.Key, Start: s.Pipe.TS, End: s.Pipe.TS, Value: rule.first}}
		out := func(r vectorRow, value any) {
			if !rule.final {
				outs = append(outs, vectorOutput{Topic: "out", Key: r.Key, Value: value, TS: r.End, AfterStep: i, Headers: s.Pipe.Headers, Window: &vectorWindow{r.Start, r.End}})
			}
		}
		var joined []*ruledSession
		for _, o := range all {
			if o.Key != in.Key || o.End+goldenGap < s.Pipe.TS || o.Start-goldenGap > s.Pipe.TS {
				continue
			}
			differs = differs || o.End <= open
			if o.End >= open {
				joined = append(joined, o)
			}
		}
		slices.SortFunc(joined, func(a, b *ruledSession) int { return cmp.Compare(a.End, b.End) })
		for n, o := range joined {
			in.Start, in.End = min(in.Start, o.Start), max(in.End, o.End)
			if in.Value == nil || n == 0 && rule.first == nil {
				in.Value = o.Value
			} else {
				in.Value = rule.merge(in.Value, o.Value)
			}
		}
		if in.End < open {
			dropped++
		} else {
			grown := in.Start != s.Pipe.TS || in.End != s.Pipe.TS
			for _, o := range joined {
				if grown {
					out(o.vectorRow, nil)
				}
				all = slices.DeleteFunc(all, func(a *ruledSession) bool { return a == o })
			}
			var value *string
			if text, ok := s.Pipe.Value.(string); ok {
				value = &text
			}
			if rule.signs != nil {
				signed := rule.signs[s.Pipe.Topic] + joinmodel.OrNull(value)
				value = &signed
			}
			if in.Value = rule.step(in.Value, value); in.Value != nil {
				all = append(all, in)
			}
			out(in.vectorRow, in.Value)
		}
		if !rule.final || rule.interval > 0 && wall < next {
			continue
		}
		next = wall + rule.interval
		for _, o := range all {
			if o.End < open && !o.sent {
				o.sent = true
				outs = append(outs, vectorOutput{Topic: "out", Key: o.Key, Value: o.Value, TS: o.End, AfterStep: i, Window: &vectorWindow{o.Start, o.End}})
			}
		}
	}
	if !differs {
		return
	}
	rows := []vectorRow{}
	for _, o := range all {
		if o.End+rule.keep > now {
			rows = append(rows, o.vectorRow)
		}
	}
	slices.SortFunc(rows, func(a, b vectorRow) int {
		return cmp.Or(strings.Compare(a.Key.(string), b.Key.(string)), cmp.Compare(a.Start, b.Start), cmp.Compare(a.End, b.End))
	})
	v.Outputs, v.Stores, v.Dropped = outs, map[string][]vectorRow{"st": rows}, dropped
}

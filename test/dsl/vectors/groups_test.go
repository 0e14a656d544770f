// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	stdcmp "cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A member is what a row adds to its group.
type member struct {
	group string
	n     int64
}

type rowChange struct {
	old, new *member
	ts       int64
	step     int
	headers  [][2]string
}

// rightGroups replaces what v expects of groups that Kafka Streams gets wrong, because a change that reaches them
// has an old value that was never sent: the initial value of a new aggregate, or one that Suppress held back. The
// model has to give the results of Kafka Streams by the rule of Kafka Streams.
func (v *vector) rightGroups(t *testing.T) {
	t.Helper()
	changes, store := v.countChanges, "c2"
	switch v.TopologyID {
	case "stream_count_regroup":
	case "suppress_group_agg":
		changes, store = v.suppressedChanges, "st"
	default:
		return
	}
	outs, rows := regroup(changes(true))
	if diff := cmp.Diff(v.Outputs, outs) + cmp.Diff(v.Stores[store], rows); diff != "" {
		t.Fatalf("the model of groups is wrong (-Kafka Streams +model):\n%s", diff)
	}
	v.Outputs, v.Stores[store] = regroup(changes(false))
}

// regroup sums up the members of each group.
func regroup(changes []rowChange) (outs []vectorOutput, rows []vectorRow) {
	outs, rows = []vectorOutput{}, []vectorRow{}
	groups := map[string]*vectorRow{}
	change := func(c rowChange, group string, old, new *member) {
		row, sum := groups[group], int64(0)
		out := vectorOutput{Topic: "out", Key: group, TS: c.ts, AfterStep: c.step, Headers: c.headers}
		if row == nil && new == nil {
			outs = append(outs, out)
			return
		}
		if row != nil {
			sum, out.TS = int64(row.Value.(float64)), max(row.TS, c.ts)
			if old != nil {
				sum -= old.n
			}
		}
		if new != nil {
			sum += new.n
		}
		out.Value = float64(sum)
		groups[group] = &vectorRow{Key: group, Value: out.Value, TS: out.TS}
		outs = append(outs, out)
	}
	for _, c := range changes {
		if c.old != nil && c.new != nil && c.old.group == c.new.group {
			change(c, c.new.group, c.old, c.new)
			continue
		}
		if c.old != nil {
			change(c, c.old.group, c.old, nil)
		}
		if c.new != nil {
			change(c, c.new.group, nil, c.new)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		rows = append(rows, *groups[group])
	}
	return outs, rows
}

// countChanges are those of the number of records of each key, which are grouped as even and odd.
func (v *vector) countChanges(kafka bool) (changes []rowChange) {
	counts, times := map[string]int64{}, map[string]int64{}
	parity := func(n int64) *member { return &member{[]string{"even", "odd"}[n%2], 1} }
	for i, s := range v.Steps {
		if s.Pipe.Key == nil || s.Pipe.Value == nil {
			continue
		}
		key := *s.Pipe.Key
		c := rowChange{new: parity(counts[key] + 1), ts: max(times[key], s.Pipe.TS), step: i, headers: s.Pipe.Headers}
		if counts[key] > 0 || kafka {
			c.old = parity(counts[key])
		}
		counts[key], times[key] = counts[key]+1, c.ts
		changes = append(changes, c)
	}
	return changes
}

// suppressedChanges are those of rows that are held back for 5 ms.
func (v *vector) suppressedChanges(kafka bool) (changes []rowChange) {
	type held struct {
		key   string
		since int64
		rowChange
	}
	var buffer []held
	rows, sent, now := map[string]*member{}, map[string]*member{}, int64(0)
	for i, s := range v.Steps {
		if s.Pipe.Key == nil {
			continue
		}
		key, row := *s.Pipe.Key, (*member)(nil)
		if text, ok := s.Pipe.Value.(string); ok {
			group, _, _ := strings.Cut(text, ":")
			row = &member{group, points(text)}
		}
		at := slices.IndexFunc(buffer, func(h held) bool { return h.key == key })
		if at < 0 {
			at, buffer = len(buffer), append(buffer, held{key: key, since: s.Pipe.TS})
		}
		buffer[at].rowChange = rowChange{old: rows[key], new: row, ts: s.Pipe.TS, headers: s.Pipe.Headers}
		rows[key], now = row, max(now, s.Pipe.TS)
		slices.SortFunc(buffer, func(a, b held) int { return stdcmp.Or(stdcmp.Compare(a.since, b.since), strings.Compare(a.key, b.key)) })
		for len(buffer) > 0 && buffer[0].since+5 <= now {
			h := buffer[0]
			h.step = i
			if !kafka {
				h.old = sent[h.key]
			}
			sent[h.key], buffer = h.new, buffer[1:]
			changes = append(changes, h.rowChange)
		}
	}
	return changes
}

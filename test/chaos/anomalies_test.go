// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"errors"
	"strings"
	"testing"
)

func TestCheckFindsEachAnomaly(t *testing.T) {
	// One write has sent a and b, at the offsets 0 and 1. A string is a log: a value per offset, or a blank for none.
	for _, tc := range []struct {
		name, topic string
		outcome     outcome
		log, seen   string
		want        string
	}{
		{"a whole write", ledger, done, "ab", "ab", ""},
		{"an unknown write that is absent", ledger, unknown, "", "", ""},
		{"a compacted record", latest, done, " b", "ab", ""},
		{"a lost record", ledger, done, "a", "a", "has lost"},
		{"a lost last record of a key", latest, done, "a", "a", "has lost"},
		{"a moved record", ledger, done, "a b", "a b", "has moved"},
		{"a duplicate", ledger, done, "abb", "abb", "twice"},
		{"a wrong order", ledger, done, "ba", "ba", "after #"},
		{"a foreign record", ledger, done, "abc", "abc", "nobody has sent"},
		{"a torn transaction", ledger, unknown, "a", "a", "the rest of its transaction"},
		{"an aborted record", ledger, aborted, "a", "a", "of an aborted transaction"},
		{"a record that was read and is gone", ledger, unknown, "", "ab", "as the watcher saw it"},
		{"a skipped record", latest, done, "ab", "a", "has skipped"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p, w := partition{tc.topic, 0}, &write{outcome: tc.outcome}
			for i, e := range logOf("ab") {
				w.records = append(w.records, &sent{partition: p, entry: e, sequence: i})
			}
			h := history{writes: []*write{w}, seen: map[partition][]entry{p: logOf(tc.seen)}}
			err := errors.Join(h.check(map[partition][]entry{p: logOf(tc.log)})...)
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("check(log %q, seen %q) = %v, want %q", tc.log, tc.seen, err, tc.want)
			}
		})
	}
}

func logOf(values string) (log []entry) {
	for i, v := range values {
		if v != ' ' {
			log = append(log, entry{offset: int64(i), key: "key", value: string(v)})
		}
	}
	return log
}

// SPDX-License-Identifier: Apache-2.0

package rowdiff

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

// judged returns the first letters of the outcomes, with "-" for Missing, "+" for Added and "2" for Duplicate. A record
// is "origin key timestamp value", and "nil" is a null.
func judged(t *testing.T, mode Mode, records ...string) string {
	t.Helper()
	db, err := statestore.Memory().Open("rows")
	if err != nil {
		t.Fatal(err)
	}
	base, err := db.Base("rows")
	if err != nil {
		t.Fatal(err)
	}
	j := New(base, 7, Rules{
		Mode: mode, Canonical: bytes.ToLower, From: 10, Until: 100, OpenFrom: 90, Repeats: true,
		Expired: func(key []byte) bool { return string(key) == "expired" }, Deleted: func(r *Record) bool { return r.Timestamp < 20 },
	})
	null := func(text string) []byte {
		if text == "nil" {
			return nil
		}
		return []byte(strings.Trim(text, "'"))
	}
	for i, text := range records {
		var origin, key, value string
		r := Record{Partition: int32(i / 2)}
		if _, err := fmt.Sscan(text, &origin, &key, &r.Timestamp, &value); err != nil {
			t.Fatal(err)
		}
		r.Key, r.Value = null(key), null(value)
		if err := j.Add(Origin(strings.Index("DSULF", origin)), r); err != nil {
			t.Fatal(err)
		}
	}
	var outcomes []byte
	if err := j.Compare(t.Context(), func(o Outcome, _, _ *Record) error { outcomes = append(outcomes, "EC-+PO2"[o]); return nil }); err != nil {
		t.Fatal(err)
	}
	return string(outcomes)
}

func TestOutcomes(t *testing.T) {
	for _, c := range []struct {
		mode          Mode
		records, want string
	}{
		{Records, "D k 50 a, D k 50 b, S k 50 B, S k 50 A", "EE"},
		{Records, "D k 50 a, S k 50 b, D k 51 a, S l 51 a", "C-+"},
		{Records, "D k 50 a, S k 50 a, S k 50 a", "E+"},
		{Records, "D k 50 a, D k 50 a, S k 50 a", "E2"},
		{Records, "D k 50 a, D k 50 a", "--"},
		{Records, "D k 50 nil, S k 50 '', D nil 50 a, S '' 50 a", "-+C"},
		{Records, "D k 50 a, U k 50 a, U k 51 a, D k 52 a, U k 52 b", "EPC"},
		{Records, "D k 50 a, F k 50 a, F k 51 a, S k 52 a, L k 52 a, L k 53 a", "EE"},
		{Records, "D k 9 a, S k 9 b, D k 100 a, S k 19 a, D k 95 a", "OO-O"},
		{Last, "D k 50 x, D k 40 a, S k 30 y, S k 40 A", "E"},
		{Latest, "D k 50 a, D k 40 x, S k 30 y, S k 50 a", "E"},
		{Last, "D k 50 a, S k 50 b, D l 50 a, S m 50 a", "C-+"},
		{Last, "D k 50 a, D k 51 nil, S l 50 a, S l 51 nil", ""},
		{Last, "D k 15 nil, S k 15 a, S l 15 a", "+O"},
		{Last, "D k 50 b, S k 50 a, U k 51 c, D l 50 a, U l 51 nil, D m 95 a", "PPP"},
		{Last, "S k 50 a, L k 50 a, S l 50 a, L l 50 b, D m 50 a, F m 50 a", "P+P"},
		{Last, "D expired 50 a, D k 100 a, S k 50 b, D l 9 a, S l 10 b, D m 9 a", "OOCO"},
		{PerPartition, "D k 50 a, S k 50 a, D k 50 b, S k 50 c", "EC"},
	} {
		if got := judged(t, c.mode, strings.Split(c.records, ", ")...); got != c.want {
			t.Errorf("mode %d, %s: outcomes %q, want %q", c.mode, c.records, got, c.want)
		}
	}
}

func TestManyUnmatchedRecordsOfOneKeyAndTimeAreAllCounted(t *testing.T) {
	var records []string
	const n = 2000
	for i := range 2 * n {
		records = append(records, fmt.Sprintf("%c k 50 %d%s", "DS"[i%2], i, strings.Repeat("x", 2*unmatchedBytes/n)))
	}
	got := judged(t, Records, records...)
	if changed := strings.Count(got, "C"); changed < n/2 || changed+strings.Count(got, "-") != n || changed+strings.Count(got, "+") != n {
		t.Errorf("outcomes %s, want %d records of each version, most of them changed", got, n)
	}
}

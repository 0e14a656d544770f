// SPDX-License-Identifier: Apache-2.0

package rulebook

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
)

// A testBook is a book that rejects the pattern "bad", and commits each record.
type testBook struct {
	*Book
	tb     testing.TB
	offset int64
}

func newTestBook(tb testing.TB) *testBook {
	tb.Helper()
	db, err := statestore.Memory().Open("global")
	if err != nil {
		tb.Fatal(err)
	}
	base, err := db.Base("rules")
	if err != nil {
		tb.Fatal(err)
	}
	compile := func(s Source) error {
		if s.Pattern == "bad" {
			return errors.New("it is bad")
		}
		return nil
	}
	return &testBook{Book: openBook("rules", "test", compile, base, statestore.Options{}), tb: tb}
}

func (b *testBook) add(name, value string, timestamp int64) *Rejection {
	b.tb.Helper()
	rejected, err := b.apply(name, []byte(value), timestamp, b.offset)
	if b.offset++; err != nil {
		b.tb.Fatal(err)
	}
	frozen, err := b.Seal()
	if err == nil {
		err = b.Commit(frozen, statestore.Header{})
	}
	if err != nil {
		b.tb.Fatal(err)
	}
	return rejected
}

func ruleFrom(ms int64, pattern string) string {
	return fmt.Sprintf(`{"from":%q,"pattern":%q}`, time.UnixMilli(ms).UTC().Format(time.RFC3339Nano), pattern)
}

// Wherever a cursor goes, and whenever it was created, each rule has the last version whose time has come.
func TestACursorHasTheLastVersionWhoseTimeHasCome(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 30) {
		r, b := rand.New(rand.NewPCG(seed, 1)), newTestBook(t)
		var log []Source
		var cursor *Cursor
		var got map[string]string
		for i := range int64(100) {
			s := Source{Name: []string{"a", "a b", "ab", "b"}[r.IntN(4)], From: i + r.Int64N(20), Pattern: fmt.Sprint("p", i)}
			b.add(s.Name, ruleFrom(s.From, s.Pattern), i)
			if log = append(log, s); cursor == nil || r.IntN(20) == 0 {
				got = map[string]string{}
				cursor = b.Cursor(func(was, now string) {
					old, _ := DecodeSource([]byte(was))
					delete(got, old.Name)
					if s, err := DecodeSource([]byte(now)); err == nil {
						got[s.Name] = s.Pattern
					}
				})
			}
			at, want := r.Int64N(i+25), map[string]string{}
			if err := cursor.MoveTo(at); err != nil {
				t.Fatal(err)
			}
			for _, s := range log {
				if s.From <= at {
					want[s.Name] = s.Pattern
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatalf("seed %d, at %d (-want +got):\n%s", seed, at, diff)
			}
		}
	}
}

func TestRecordsThatAreReadAgainChangeNothing(t *testing.T) {
	b := newTestBook(t)
	for range 2 {
		b.offset = 0
		b.add("r", `{"pattern":"one"}`, 10)
		b.add("r", `{"pattern":"two"}`, 20)
	}
	got, err := b.History("r", 10)
	want := []Version{{Source: Source{"r", 2, 20, "two", nil}}, {Source: Source{"r", 1, 10, "one", nil}}}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

// A later program may accept the rejected record, and must give the next one the same number.
func TestARejectedPatternUsesUpItsVersion(t *testing.T) {
	b := newTestBook(t)
	b.add("r", `{"pattern":"bad"}`, 10)
	b.add("r", `{"pattern":"good"}`, 20)
	if got, err := b.History("r", 10); err != nil || len(got) != 1 || got[0].Version != 2 {
		t.Errorf("%+v, %v; want only version 2", got, err)
	}
}

func TestListShowsTheStateOfEachRule(t *testing.T) {
	b := newTestBook(t)
	cursor := b.Cursor(func(_, _ string) {})
	b.add("active", `{"Pattern":"p"}`, 10)
	b.add("active", `{"pattern":"bad"}`, 11)
	b.add("off", `{"pattern":"p"}`, 10)
	b.add("off", `{"off":true}`, 20)
	b.add("rejected", `{}`, 10)
	b.add("scheduled", ruleFrom(200, "p"), 10)
	err := cursor.MoveTo(50)
	b.add("late", `{"pattern":"p"}`, 40)
	err = errors.Join(err, cursor.MoveTo(60))
	for i := range int64(12) {
		b.Tally("active").Match(Match{Time: i})
	}
	all, listErr := b.List(100)
	if err = errors.Join(err, listErr); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range all {
		line := fmt.Sprintf("%s: %s, missed until %d", s.Name, s.State, s.MissedUntil)
		if s.Rejected != nil {
			line += ", " + strings.SplitN(s.Rejected.Reason, ":", 2)[0]
		}
		if len(s.Recent) > 0 {
			line += fmt.Sprintf(", %d matches, the last from %d to %d", s.Matches, s.Recent[len(s.Recent)-1].Time, s.Recent[0].Time)
		}
		got = append(got, line)
	}
	want := []string{
		"active: active, missed until 0, it is bad, 12 matches, the last from 2 to 11", "late: active, missed until 50", "off: off, missed until 0",
		`rejected: rejected, missed until 0, the rule has no "pattern"`, "scheduled: scheduled, missed until 0",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// No record stops the book, and each is either listed as a version or rejected with a reason.
func FuzzRecords(f *testing.F) {
	f.Add("r", ruleFrom(5, "p"))
	f.Add("", `{"off":true}`)
	f.Add("\xff\x00", "\xff")
	f.Add("r", `{"version":9223372036854775807,"from":"9999-12-31T23:59:59Z","pattern":"p","conditions":{"a":"\u0000"}}`)
	f.Fuzz(func(t *testing.T, name, value string) {
		b := newTestBook(t)
		rejected := b.add(name, value, 1)
		all, err := b.List(2)
		if err != nil || len(all) != 1 || (all[0].Latest == nil) != (rejected != nil) {
			t.Errorf("listed %+v, %v; rejected: %+v", all, err, rejected)
		}
		if err := b.Cursor(func(_, _ string) {}).MoveTo(2); err != nil {
			t.Error(err)
		}
	})
}

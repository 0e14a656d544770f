// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

func TestNaiveResults(t *testing.T) {
	events := []event{
		{time: 9_000, cents: 1, declined: true},
		{time: 9_500, cents: 50, customer: 1},
		{time: 10_000, cents: 2, declined: true},
		{time: 11_001, cents: 4},
		{time: 20_000, cents: 8, declined: true},
		{time: 20_001, cents: 16, declined: true},
		{time: 80_000, cents: 32}, // exactly a minute after the first of the two declined orders
	}
	for name, tc := range map[string]struct {
		compute naive
		want    []string // of customer 0: start, orders, cents, largest, due
	}{
		"tumbling": {windows(10_000, 10_000), []string{"0 1 1 1 12000", "10000 2 6 4 22000", "20000 2 24 16 32000", "80000 1 32 32 92000"}},
		"hopping":  {windows(80_000, 40_000), []string{"-40000 5 31 16 42000", "0 5 31 16 82000", "40000 1 32 32 122000"}},
		"sessions": {sessions, []string{"9000 2 3 2 13000", "11001 1 4 4 14001", "20000 2 24 16 23001", "80000 1 32 32 83000"}},
		"pattern":  {pattern, []string{"0 0 7 0 13001"}},
	} {
		var got []string
		tc.compute(events, defaultGrace, func(r result, due int64) {
			if r.Customer == customerKey(0) {
				got = append(got, fmt.Sprint(r.Start, r.Orders, r.Cents, r.Largest, due))
			}
		})
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// twoWindows returns a checker that expects first and second, which are due at 12 s and 22 s.
func twoWindows() *checker {
	return newChecker(expect(windows(10_000, 10_000), []event{{time: 1, cents: 5}, {time: 10_001, cents: 7}}, defaultGrace))
}

const (
	first  = `{"customer":"customer-0","start":0,"orders":1,"cents":5,"largest":5}`
	second = `{"largest":7,"cents":7,"orders":1,"start":10000,"customer":"customer-0"}`
)

func TestCheckerAcceptsEachExpectedResultOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		key      string
		values   []string
		complete int
		err      string
	}{
		"in any order":     {"customer-0", []string{second, first}, 2, ""},
		"one is missing":   {"customer-0", []string{second}, 0, ""},
		"one is repeated":  {"customer-0", []string{first, first, second}, 1, "twice"},
		"a wrong sum":      {"customer-0", []string{strings.Replace(first, `"cents":5`, `"cents":6`, 1)}, 0, "has no result"},
		"an unknown field": {"customer-0", []string{strings.Replace(first, "{", `{"x":1,`, 1)}, 0, "cannot be decoded"},
		"a tombstone":      {"customer-0", []string{""}, 0, "cannot be decoded"},
		"a wrong key":      {"customer-1", []string{first}, 0, "has the key"},
		"of a tick":        {tickPrefix + "1", []string{"{}"}, 0, ""},
	} {
		c := twoWindows()
		for _, value := range tc.values {
			c.add([]byte(tc.key), []byte(value), time.Unix(1, 0))
		}
		complete, err := c.progress()
		if complete != tc.complete || (err == nil) != (tc.err == "") || err != nil && !strings.Contains(err.Error(), tc.err) {
			t.Errorf("%s: progress() = %d, %v, want %d, %q", name, complete, err, tc.complete, tc.err)
		}
	}
}

func TestLatencyBeginsWithTheSendThatMakesAResultDue(t *testing.T) {
	c := twoWindows()
	c.add([]byte("customer-0"), []byte(first), time.Unix(109, 0))
	c.add([]byte("customer-0"), []byte(second), time.Unix(113, 0))
	sends := []send{{12_000, time.Unix(100, 0)}, {12_010, time.Unix(101, 0)}, {22_010, time.Unix(110, 0)}}
	if got, want := c.latencies(0, 22_010, sends), []time.Duration{3 * time.Second, 8 * time.Second}; !slices.Equal(got, want) {
		t.Errorf("latencies = %v, want %v", got, want)
	}
	if got := c.latencies(12_001, 22_010, sends); len(got) != 1 {
		t.Errorf("latencies = %v, want none of a result that was due before the measurement", got)
	}
}

func TestInputIsOrderedAndHasAbout200BytesPerRecord(t *testing.T) {
	events := generate([]phase{{from: 1000, to: 1100, records: 2000}}, 100)
	seen := map[[2]int64]bool{}
	for i, e := range events {
		at := [2]int64{e.time, int64(e.customer)}
		text, _ := json.Marshal(e.order())
		if seen[at] || e.time < events[max(0, i-1)].time || len(text) < 190 || len(text) > 230 {
			t.Fatalf("event %d is out of order, shares its time and customer with another, or has %d bytes: %s", i, len(text), text)
		}
		seen[at] = true
	}
}

func TestEachBacklogEndsJustAfterAWindowIsDue(t *testing.T) {
	for _, scale := range []float64{0.01, 1, 3} {
		for _, engine := range []string{rig.Millrace, rig.Flink, rig.Streams} {
			measured := 0
			for _, r := range plan(catalog()[0], engine, selection{true, flows, scale}, time.Unix(3600, 0)) {
				for i, p := range r.phases {
					if p.load != "" {
						measured++
					}
					sinceDue := (p.to - r.grace) % period
					if i > 0 && p.from < r.phases[i-1].to || p.rate == 0 && (sinceDue <= margin || sinceDue > 100) {
						t.Errorf("%s at scale %g: phase %d is %+v", engine, scale, i, p)
					}
				}
			}
			if measured != 3 {
				t.Errorf("%s at scale %g: %d loads are measured, want 3", engine, scale, measured)
			}
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/benchmarks/nexmark"
)

func TestOutputsAreComparedByKey(t *testing.T) {
	outcomes := func(output nexmark.Output, records string) map[string]outcome {
		all := map[string]outcome{}
		for record := range strings.FieldsSeq(records) {
			key, value, _ := bytes.Cut([]byte(record), []byte("=")) // without "=", the value is null
			workload{query: &nexmark.Query{Output: output}}.addResult(all, key, value)
		}
		return all
	}
	const want = "a=1 a=2 b=3"
	for got, equal := range map[string]struct{ asStream, asTable bool }{
		"b=3 a=1 a=2":       {true, true},
		"a=2 b=3":           {false, true},
		"a=1 a=2 b=3 c=4 c": {false, true},
		"a=2 a=1 b=3":       {},
		"a=1 a=2":           {},
		"a=1 a=2 b=3 c=4":   {},
	} {
		for output, equal := range map[nexmark.Output]bool{nexmark.Stream: equal.asStream, nexmark.Updates: equal.asTable} {
			if err := difference(outcomes(output, got), outcomes(output, want)); (err == nil) != equal {
				t.Errorf("%q as output %d: difference() = %v", got, output, err)
			}
		}
	}
}

func TestOnlyAnOpenWindowMayBeMissing(t *testing.T) {
	right, wrong := outcome{records: 1, hash: 1}, outcome{records: 1, hash: 2}
	want := map[string]outcome{"closed": right, "open": {records: 1, hash: 1, open: true}}
	for _, tc := range []struct {
		got   map[string]outcome
		equal bool
	}{
		{map[string]outcome{"closed": right, "open": right}, true},
		{map[string]outcome{"closed": right}, true},
		{map[string]outcome{"closed": right, "open": wrong}, false},
		{map[string]outcome{"open": right}, false},
	} {
		if err := difference(tc.got, want); (err == nil) != tc.equal {
			t.Errorf("difference(%v) = %v", tc.got, err)
		}
	}
}

func TestArgumentsSelectAGroup(t *testing.T) {
	for _, tc := range []struct{ args, sides, other, want string }{
		{"", "", "", "ordinary []"},
		{"windows 1000", "millrace,flink", "old", "ordinary [windows 1000]"},
		{"nexmark q5", "", "", "nexmark [q5]"},
		{"nexmark", "floor", "", `has no side "floor"`},
		{"recovery q5", "", "", `has no part "q5"`},
		{"cluster", "", "old", "-against does not work"},
	} {
		b := &bench{sides: tc.sides, other: tc.other}
		g, err := b.choose(strings.Fields(tc.args))
		got := fmt.Sprint(g.name, " ", b.parts)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestAgainstPairsMillraceWithTheProgramsOfAnotherDirectory(t *testing.T) {
	b := &bench{bin: "new", other: "old", nodes: map[string]*rig.Broker{
		rig.Kafka: {Addr: "kafka"}, rig.Bundled: {Addr: "new-broker"}, rig.OtherBundled: {Addr: "old-broker"},
	}}
	sides, err := b.prepare(t.Context(), &report{}, "millrace", "bundled", "flink", "streams")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range sides {
		argv := b.command(s, workload{}, "")
		got = append(got, filepath.ToSlash(argv[0])+" on "+argv[2])
	}
	want := []string{"new/bench-app on kafka", "old/bench-app on kafka", "new/bench-app on new-broker", "old/bench-app on old-broker"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestNexmarkReportHasGeometricMeansOfTheQueriesThatBothSidesRan(t *testing.T) {
	queries, sides := nexmark.Queries(), rig.Sides([]string{"millrace", "flink", "streams"}, false)
	var rows []nexmarkRow
	for q, times := range [][]float64{{1, 100, 10}, {4, 1, 40}, nil, {3, 0, 30}} {
		for s, us := range times {
			if us > 0 {
				rows = append(rows, nexmarkRow{&queries[q], sides[s], 1000, 10, sample{engine: us * 0.75, broker: us * 0.25, peak: 50 << 20}})
			}
		}
	}
	r := &report{}
	writeNexmark(r, rows)
	golden(t, "nexmark.md", r.markdown())
}

var update = flag.Bool("update", false, "rewrite the files in testdata")

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", file, diff)
	}
}

func TestRecordsThatCountTwiceAreFound(t *testing.T) {
	result := func(key string, count uint64) *kgo.Record {
		return &kgo.Record{Key: []byte(key), Value: binary.BigEndian.AppendUint64(nil, count)}
	}
	for name, tc := range map[string]struct {
		results []*kgo.Record
		right   bool
	}{
		"each once": {[]*kgo.Record{result("a", 1), result("b", 1), result("a", 2)}, true},
		"one twice": {[]*kgo.Record{result("a", 1), result("b", 1), result("a", 3)}, false},
		"one lost":  {[]*kgo.Record{result("a", 1), result("b", 1), result("a", 1)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			counts := newCountChecker()
			got := counts.add(kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{Records: tc.results}}}}}})
			if got != tc.right {
				t.Errorf("add = %t, %v", got, counts.err)
			}
		})
	}
}

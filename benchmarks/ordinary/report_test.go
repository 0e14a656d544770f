// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"encoding/xml"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

func side(name string) rig.Side { return rig.Sides([]string{name}, false)[0] }

func TestVerdicts(t *testing.T) {
	flow := flows[0].load
	for name, tc := range map[string]struct {
		side, load string
		us, floor  float64
		p99        time.Duration
		peak       int64
		want       string
	}{
		"all met":             {"millrace", flow, 30, 5, 1000, 100, "[1/2 of Flink (30.0 µs): met latency: met memory: met]"},
		"all missed":          {"millrace", flow, 31, 5, 1001, 101, "[1/2 of Flink (30.0 µs): **missed** latency: **missed** memory: **missed**]"},
		"a high floor":        {"millrace", flow, 50, 40, 1, 1, "[1.3 × the loop by hand (52.0 µs): met latency: met memory: met]"},
		"another broker":      {"bundled", flow, 25, 40, 1, 1, "[1/3 of Flink (20.0 µs): **missed** latency: met memory: met]"},
		"a backlog":           {"millrace", loadBacklog, 11, 0, 0, 1, "[1/5 of Flink (12.0 µs): met 1/10 of Kafka Streams (10.0 µs): **missed** memory: met]"},
		"a peer has no goals": {"streams", flow, 1, 5, 1, 1, "[]"},
	} {
		r := &Report{rows: []row{
			{load: tc.load, side: side("flink"), engine: 40, broker: 20, p99: 1000, enginePeak: 400},
			{load: tc.load, side: side("streams"), engine: 100},
			{load: tc.load, side: side("floor"), engine: tc.floor},
		}}
		x := row{load: tc.load, side: side(tc.side), engine: tc.us - 1, broker: 1, p99: tc.p99, enginePeak: tc.peak}
		if got := fmt.Sprint(r.verdicts(x)); got != tc.want {
			t.Errorf("%s: verdicts = %s, want %s", name, got, tc.want)
		}
	}
}

func TestTheCostOfRecordsIsSeparatedFromTheCostOfResults(t *testing.T) {
	r := &Report{jobs: catalog()}
	add := func(job string, perRecord, perResult float64) {
		for load, records := range map[string]int{loadBacklog: 1000, loadDense: 10_000} {
			us := perRecord + perResult*200/float64(records)
			r.rows = append(r.rows, row{job: job, load: load, side: side("millrace"), records: records, results: 200, engine: us})
		}
	}
	add(jobHopping, 3, 50)
	add(jobTumbling, 2, 1)
	if perRecord, perResult, ok := r.split(jobHopping, side("millrace")); !ok || math.Abs(perRecord-3) > 1e-9 || math.Abs(perResult-50) > 1e-9 {
		t.Errorf("split() = %v, %v, %t, want 3 and 50", perRecord, perResult, ok)
	}
	if want := "| 3.00 | 2.00 | 50.0 | 1.00 | a record costs at most twice as much: met |"; !strings.Contains(r.Markdown(), want) {
		t.Errorf("the report lacks %q:\n%s", want, r.Markdown())
	}
}

func TestReportAndChartShowTheRatioToFlink(t *testing.T) {
	r := &Report{jobs: catalog(), rows: []row{
		{job: "join", load: flows[1].load, side: side("millrace"), engine: 20, broker: 5, producer: 90, p99: time.Minute},
		{job: "join", load: flows[1].load, side: side("flink"), engine: 100},
	}}
	if text := r.Markdown(); !strings.Contains(text, "| **25.0** | 20.0 | 5.00 | 0.00 | 90.0 | 0.25 |  |") || strings.Count(text, "fell behind") != 1 {
		t.Errorf("want the ratio 0.25, and one side that fell behind, have\n%s", text)
	}
	if chart := r.Chart(); xml.Unmarshal([]byte(chart), new(struct{})) != nil || !strings.Contains(chart, "25.0 µs (0.25 × Flink)") {
		t.Errorf("want XML with the ratio 0.25, have\n%s", chart)
	}
}

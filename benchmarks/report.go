// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"
)

// A report holds the results of a run.
type report struct {
	took      time.Duration
	kind      string // the caveat printed for a shortened run
	machine   []string
	cpus      string
	other     string   // the directory of -against
	left      []string // parts skipped for lack of time
	failed    []error  // errors of workloads after which the run continued
	nexmark   bool     // the rows belong to the "nexmark" group
	starts    []start
	rows      []row
	engine    []engineRow
	goBench   string // output of the Go benchmarks
	patterns  []patternRow
	restored  []restoreResult
	latencies []latency
	recovered []recoveryResult
	queries   []queryResult
	quotas    []quotaRun
	loads     []brokerLoad
	cluster   *clusterReport // nil unless the "cluster" group ran
	connect   *connectReport // nil unless the "connect" group ran
	growth    *growthReport  // nil unless the "growth" group ran
	build     *buildReport   // nil unless the "build" group ran
}

// A row is one side of a workload.
type row struct {
	workload, side, on string
	cold               float64 // CPU time per record in us, in the first repetition
	app, broker        float64 // the same in the median warm repetition
	compilers          float64 // the same for the application's JIT compilers, not counted
	least, total, most float64 // minimum, median and maximum of app + broker in the warm repetitions
	rate               float64 // records per second, in the median repetition
	appPeak            int64
	brokerPeak         int64
	times              float64 // total divided by the first side's total
	read, written      int     // records
	warm               int     // repetitions
}

// add adds the rows of a workload. The first contender is the baseline for the others.
func (r *report) add(w workload, all []*contender) {
	var first float64
	for i, c := range all {
		warm := slices.Clone(c.samples[1:])
		if len(warm) == 0 {
			warm = c.samples
		}
		total := func(s sample) float64 { return s.perRecord(s.app + s.broker) }
		slices.SortFunc(warm, func(a, b sample) int { return int(1000 * (total(a) - total(b))) })
		mid := warm[len(warm)/2]
		row := row{
			workload: w.name, side: c.side.name, on: c.side.on, cold: total(c.samples[0]),
			app: mid.perRecord(mid.app), broker: mid.perRecord(mid.broker), compilers: mid.perRecord(mid.compilers),
			least: total(warm[0]), total: total(mid), most: total(warm[len(warm)-1]),
			rate: mid.rate, appPeak: mid.appPeak, brokerPeak: mid.brokerPeak,
			read: mid.records, written: c.written, warm: len(c.samples) - 1,
		}
		if i == 0 {
			first = row.total
		}
		row.times = row.total / first
		r.rows = append(r.rows, row)
	}
}

// slowest returns the lowest rate among a workload's rows in records per second, or 0 if it has no rows.
func (r *report) slowest(workload string) int {
	least := 0
	for _, x := range r.rows {
		if x.workload == workload && (least == 0 || int(x.rate) < least) {
			least = int(x.rate)
		}
	}
	return least
}

// write prints the tables. If out is set, it also saves them as Markdown and as a chart, and saves the output of the Go
// benchmarks for benchstat.
func (r *report) write(w io.Writer, out string) error {
	text := r.markdown()
	if _, err := io.WriteString(w, text); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	if out == "" {
		return nil
	}
	files := map[string]string{out + ".md": text}
	if len(r.rows) > 0 {
		files[out+".svg"] = r.chart()
	}
	if r.goBench != "" {
		files[out+".txt"] = r.goBench
	}
	for name, content := range files {
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			return fmt.Errorf("write the result: %w", err)
		}
	}
	return nil
}

// machine describes the hardware and the software versions of the run.
func machine(ctx context.Context) []string {
	lines := []string{fmt.Sprintf("%s/%s, %d processors, %s", runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), runtime.Version())}
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		_, rest, _ := strings.Cut(string(text), "model name\t: ")
		model, _, _ := strings.Cut(rest, "\n")
		lines[0] += ", " + model
	}
	if text, err := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control"); err == nil {
		lines = append(lines, "congestion control of TCP: "+strings.TrimSpace(string(text)))
	}
	for _, argv := range [][]string{{"java", "-version"}, {"git", "rev-parse", "--short", "HEAD"}} {
		if text, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err == nil {
			first, _, _ := strings.Cut(string(text), "\n")
			lines = append(lines, argv[0]+": "+first)
		}
	}
	return lines
}

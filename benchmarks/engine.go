// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// An engineRow is the median result of BenchmarkEngine in internal/engine. That Go benchmark measures the engine alone:
// it feeds records from memory, and encodes and discards the output.
type engineRow struct {
	workload string
	cpu      float64 // CPU time per record, in ns
	bytes    float64 // allocated per record
	allocs   float64
}

// engine runs the engine's Go benchmarks and keeps their output for benchstat.
func (b *bench) engine(ctx context.Context, r *report) error {
	runs, length := "6", "1s"
	if b.quick {
		runs, length = "3", "200ms"
	}
	cmd := exec.CommandContext(ctx, filepath.Join(b.bin, "bench-engine.test"), "-test.run", "^$", "-test.bench", "^BenchmarkEngine$",
		"-test.benchmem", "-test.count", runs, "-test.benchtime", length)
	text, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("run %s: %w\n%s", cmd.Path, err, text)
	}
	r.goBench = string(text)
	if r.engine, err = engineRows(r.goBench); err != nil {
		return err
	}
	for _, x := range r.engine {
		b.logf("engine alone: %s: %.0f ns of processor time a record, %.2f allocations", x.workload, x.cpu, x.allocs)
	}
	return nil
}

// engineRows parses the output of the engine's Go benchmarks.
func engineRows(text string) ([]engineRow, error) {
	names, medians, err := goBenchmarks(text, "BenchmarkEngine/workload=")
	if err != nil {
		return nil, err
	}
	var rows []engineRow
	for _, name := range names {
		mid := medians[name]
		rows = append(rows, engineRow{strings.ReplaceAll(name, "_", " "), mid["cpu-ns/record"], mid["B/record"], mid["allocs/record"]})
	}
	return rows, nil
}

// goBenchmarks parses Go benchmark output lines such as
//
//	BenchmarkEngine/workload=pass-2  100000  54.1 ns/op  98.0 cpu-ns/record  3 B/op  0 allocs/op
//
// For each name that follows prefix, it returns the figures of the run with the median CPU time.
func goBenchmarks(text, prefix string) (names []string, medians map[string]map[string]float64, _ error) {
	by := map[string][]map[string]float64{}
	for in := bufio.NewScanner(strings.NewReader(text)); in.Scan(); {
		fields := strings.Fields(in.Text())
		if len(fields) < 4 || !strings.HasPrefix(fields[0], prefix) {
			continue
		}
		name := strings.TrimPrefix(fields[0], prefix)
		if i := strings.LastIndexByte(name, '-'); i > 0 {
			name = name[:i]
		}
		units := map[string]float64{}
		for i := 2; i+1 < len(fields); i += 2 {
			v, err := strconv.ParseFloat(fields[i], 64)
			if err != nil {
				return nil, nil, fmt.Errorf("read %q: %w", in.Text(), err)
			}
			units[fields[i+1]] = v
		}
		if by[name] == nil {
			names = append(names, name)
		}
		by[name] = append(by[name], units)
	}
	if len(names) == 0 {
		return nil, nil, fmt.Errorf("no results in %q", text)
	}
	medians = map[string]map[string]float64{}
	for name, runs := range by {
		slices.SortFunc(runs, func(a, b map[string]float64) int { return cmp.Compare(a["cpu-ns/record"], b["cpu-ns/record"]) })
		medians[name] = runs[len(runs)/2]
	}
	return names, medians, nil
}

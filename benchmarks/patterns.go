// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// A patternRow compares Millrace with Apache Flink's CEP library on one pattern and the same events. The two sides are
// BenchmarkPatterns in internal/engine and peers/flink. Each runs in one process and is fed from memory.
type patternRow struct {
	pattern    string
	keys       int
	dense      bool // no kind of event is rare
	stores     string
	events     int
	matches    string // their number, and the sum of their hashes
	ours, them float64
}

// patterns measures both sides, and checks that they find the same matches.
func (b *bench) patterns(ctx context.Context, r *report) error {
	flink, err := b.prepareFlink(ctx)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(b.bin, "bench-engine.test"), "-test.run", "^$", "-test.bench", "^BenchmarkPatterns$",
		"-test.count", "3", "-test.benchtime", "1x")
	text, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("run %s: %w\n%s", cmd.Path, err, text)
	}
	rows, err := patternRows(string(text))
	if err != nil {
		return err
	}
	for _, x := range rows {
		them, matches, err := b.runFlink(ctx, flink, x)
		if err != nil {
			return err
		}
		x.them = them
		if matches != x.matches {
			return fmt.Errorf("pattern %s, %d keys, %d events: Flink finds %s, and Millrace %s", x.pattern, x.keys, x.events, matches, x.matches)
		}
		b.logf("pattern %s, %d keys, %s: %.2f us of processor time an event, Flink %.2f", x.pattern, x.keys, x.stores, x.ours, x.them)
		r.patterns = append(r.patterns, x)
	}
	return nil
}

// patternRows parses the Go benchmark's output, including its log lines.
func patternRows(text string) ([]patternRow, error) {
	names, medians, err := goBenchmarks(text, "BenchmarkPatterns/")
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for _, m := range regexp.MustCompile(`found (\S+): (\d+ [0-9a-f]{16})`).FindAllStringSubmatch(text, -1) {
		found[m[1]] = m[2]
	}
	var rows []patternRow
	for _, name := range names {
		x := patternRow{ours: medians[name]["cpu-ns/record"] / 1000, matches: found[name]}
		if _, err := fmt.Sscanf(strings.ReplaceAll(name, "/", " "), "pattern=%s keys=%d dense=%t stores=%s events=%d",
			&x.pattern, &x.keys, &x.dense, &x.stores, &x.events); err != nil {
			return nil, fmt.Errorf("read %q: %w", name, err)
		}
		rows = append(rows, x)
	}
	return rows, nil
}

// prepareFlink compiles Flink's side and returns its class path.
func (b *bench) prepareFlink(ctx context.Context) (string, error) {
	jars, err := kafkanode.Jars("flink", "Apache Flink (200 MB)", "benchmarks", "peers", "flink", "pom.xml")
	if err != nil {
		return "", fmt.Errorf("the peer needs Apache Flink: %w", err)
	}
	classes, jars := filepath.Join(b.dir, "flink"), filepath.Join(jars, "*")
	return classes + ":" + jars, compileJava(ctx, jars, classes, filepath.Join("benchmarks", "peers", "flink", "Flink.java"))
}

// runFlink returns the median CPU time per event in microseconds, and the matches.
func (b *bench) runFlink(ctx context.Context, classpath string, x patternRow) (cpu float64, matches string, err error) {
	backend, warm, runs := "hashmap", 500_000, "3"
	if x.stores != "memory" { // a run on RocksDB takes minutes
		backend, warm, runs = "rocksdb", x.events, "1"
	}
	cmd := exec.CommandContext(ctx, "java", "-Xms3g", "-Xmx3g", "-XX:+AlwaysPreTouch", "-XX:+UseG1GC",
		"--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED", "--add-opens=java.base/java.nio=ALL-UNNAMED",
		"-cp", classpath, "Flink", backend, filepath.Join(b.dir, "flink-state"), x.pattern, strconv.Itoa(x.keys), strconv.FormatBool(x.dense),
		strconv.Itoa(min(warm, x.events)), strconv.Itoa(x.events), runs)
	text, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			text = exit.Stderr
		}
		return 0, "", fmt.Errorf("run Flink: %w\n%s", err, text)
	}
	var all []float64
	for line := range strings.Lines(string(text)) {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		us, err := strconv.ParseFloat(first, 64)
		if err != nil {
			return 0, "", fmt.Errorf("read %q: %w", line, err)
		}
		all, matches = append(all, us), rest
	}
	if len(all) == 0 {
		return 0, "", errors.New("run Flink: it prints nothing")
	}
	slices.Sort(all)
	return all[len(all)/2], matches, nil
}

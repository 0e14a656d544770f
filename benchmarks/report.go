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

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A report holds the results of a run.
type report struct {
	notes  []string        // the machine and the settings
	tables strings.Builder // Markdown
	chart  string          // SVG; "" if the group has none
	failed error
}

func (r *report) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

func (r *report) markdown() string {
	var b strings.Builder
	b.WriteString("# Benchmarks\n\n")
	for _, line := range r.notes {
		fmt.Fprintf(&b, "- %s\n", line)
	}
	if r.failed != nil {
		for line := range strings.Lines(r.failed.Error()) {
			fmt.Fprintf(&b, "- Failed: %.300s\n", strings.TrimSpace(line))
		}
	}
	return b.String() + "\n" + strings.TrimRight(r.tables.String(), "\n") + "\n"
}

// write prints the report. If out is set, it also saves it as out.md, and its chart as out.svg.
func (r *report) write(w io.Writer, out string) error {
	text := r.markdown()
	_, err := io.WriteString(w, text)
	if err == nil && out != "" {
		err = os.WriteFile(out+".md", []byte(text), 0o644)
	}
	if err == nil && out != "" && r.chart != "" {
		err = os.WriteFile(out+".svg", []byte(r.chart), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}

// circumstances describes the hardware, the software versions and the flags that affect all figures.
func (b *bench) circumstances(ctx context.Context) []string {
	lines := []string{fmt.Sprintf("%s/%s, %d CPUs, %s", runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), runtime.Version())}
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		_, rest, _ := strings.Cut(string(text), "model name\t: ")
		model, _, _ := strings.Cut(rest, "\n")
		lines[0] += ", " + model
	}
	if text, err := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control"); err == nil {
		lines = append(lines, "TCP congestion control: "+strings.TrimSpace(string(text)))
	}
	for _, argv := range [][]string{{"java", "-version"}, {"git", "rev-parse", "--short", "HEAD"}} {
		if text, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err == nil {
			first, _, _ := strings.Cut(string(text), "\n")
			lines = append(lines, argv[0]+": "+first)
		}
	}
	if b.cpus != "" {
		lines = append(lines, "All programs share the CPUs "+b.cpus+".")
	}
	if b.other != "" {
		lines = append(lines, "The other build is in "+b.other+".")
	}
	if b.quick || b.scale < 1 {
		lines = append(lines, fmt.Sprintf("This is a shortened run (-scale %g). The JVMs are not warm, so do not quote its figures.", b.scale))
	}
	return lines
}

// heading begins a table. columns and align are its first two lines.
func heading(b *strings.Builder, title, columns, align string) {
	fmt.Fprintf(b, "## %s\n\n%s\n%s\n", title, columns, align)
}

func ms(d time.Duration) string { return fmt.Sprintf("%.2f", float64(d.Microseconds())/1000) }

// quantiles returns the median and the 99th percentile of times, which it sorts.
func quantiles(times []time.Duration) (p50, p99 time.Duration) {
	slices.Sort(times)
	return rig.Percentile(times, 50), rig.Percentile(times, 99)
}

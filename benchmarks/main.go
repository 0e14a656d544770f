// SPDX-License-Identifier: Apache-2.0

// Program benchmarks compares Millrace with other programs in one run on one machine. The first argument selects a
// group of benchmarks, and the others select parts of it. The default group is package ordinary.
//
// A combination of a program and a broker is called a side. The main figure is CPU time per record, which is stable on
// a noisy machine. Outputs are checked before a figure counts. "make bench" builds and runs the program, and
// docs/internals/performance.md describes the methods.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/benchmarks/ordinary"
)

// A bench holds the settings and state of one run of the program.
type bench struct {
	parts []string // the arguments after the group's name
	bin   string   // directory of Millrace's binaries
	other string   // directory of another build's binaries; "" for none
	base  string   // commit that the "build" group compares with; "" for none
	dir   string   // holds all files of this run; removed on success
	cpus  string   // CPUs that all programs share; "" for any
	noCgo bool     // the "build" group also measures this tree with CGO_ENABLED=0
	quick bool
	long  bool
	scale float64       // fraction of the records to use
	warm  int           // repetitions after the first, at most
	limit time.Duration // for one side under one load; 0 for the group's default
	sides string        // comma-separated names of the selected sides; "" for all
	// backend is Millrace's state backend in workloads with state on disk.
	backend string
	profs   string // directory for Millrace's profiles; "" for none

	begin       time.Time
	nodes       map[string]*rig.Broker // the running brokers, by name
	java        map[string][]string    // the commands of the compiled Java programs, by engine
	connectJars string                 // class path of Kafka Connect
	runs        int                    // counts started programs, to give each its own directory and topics
}

// A group is a set of benchmarks with one report.
type group struct {
	name   string
	parts  string   // for the usage
	sides  []string // the names that -sides accepts
	paired bool     // it supports -against
	run    func(*bench, context.Context, *report) error
}

// groups returns all groups. The first is the default.
func groups() []group {
	brokers := []string{"bundled", "kafka"}
	return []group{
		{
			"ordinary", "[windows | join | pattern | sessions | hopping-10s | hopping-1s] ... [backlog | 20000 | 1000] ...",
			ordinary.Sides(), true, (*bench).ordinaryJobs,
		},
		{
			"nexmark", "[q0 ... q9 | q2-early | q11 | q12 | q17 | q18 | table-join | foreign-key-join] ...",
			[]string{"millrace", "bundled", "flink", "streams"},
			true, (*bench).nexmark,
		},
		{"recovery", "", []string{"millrace", "bundled", "streams"}, true, (*bench).recoveries},
		{"indexes", "", nil, false, (*bench).indexes},
		{"broker", "", brokers, true, (*bench).brokers},
		{"quotas", "", brokers, false, (*bench).quotas},
		{"cluster", "[loads | failover]", brokers, false, (*bench).clusters},
		{"connect", "[mirror | file]", []string{"millrace", "connect"}, false, (*bench).connect},
		{"build", "[franz-go | hello | rides | generated | first] ...", nil, false, (*bench).builds},
	}
}

func main() {
	b := &bench{nodes: map[string]*rig.Broker{}, java: map[string][]string{}, begin: time.Now()}
	flag.StringVar(&b.sides, "sides", "", "measure only these comma-separated `sides`; millrace is Millrace on Apache Kafka, and bundled is Millrace on its own broker")
	flag.StringVar(&b.bin, "bin", "bin", "the `directory` of the programs that \"make bench-programs\" builds")
	flag.StringVar(&b.other, "against", "", "also measure the build whose programs are in this `directory`; the peers then run only if -sides names them")
	flag.StringVar(&b.profs, "profiles", "", "write CPU and allocation profiles of Millrace into this `directory`; profiling costs some CPU time")
	flag.StringVar(&b.cpus, "cpus", "0,1", "the `CPUs` that all programs share, in the format of taskset; empty for all")
	flag.BoolVar(&b.quick, "quick", false, "use a tenth of the records and fewer repetitions")
	flag.Float64Var(&b.scale, "scale", 0, "multiply the number of records by this `factor` (default 1, or 0.1 with -quick)")
	flag.IntVar(&b.warm, "warm", 2, "nexmark, indexes, broker, build: the `number` of measured repetitions")
	flag.DurationVar(&b.limit, "limit", 5*time.Minute, "ordinary, nexmark: the `time` after which a side fails one load or repetition")
	flag.StringVar(&b.backend, "backend", "rocksdb", "nexmark, recovery: Millrace's state `backend`, rocksdb or pebble")
	flag.StringVar(&b.base, "base", defaultBase, "build: the `commit` to compare this tree with; empty for none")
	flag.BoolVar(&b.noCgo, "nocgo", false, "build: also measure this tree with CGO_ENABLED=0")
	flag.BoolVar(&b.long, "all", false, "build: also measure a first build, which takes many minutes")
	out := flag.String("out", "", "write the report to `file`.md, and any chart to file.svg (default: only print the report)")
	flag.Usage = usage
	flag.Parse()
	g, err := b.choose(flag.Args())
	if err == nil {
		err = b.pin()
	}
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		err = b.run(ctx, g, *out)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "benchmarks:", err)
		os.Exit(1)
	}
}

func usage() {
	w := flag.CommandLine.Output()
	fmt.Fprintln(w, "Usage: bench [flags] [group] [parts]\n\nThe groups, of which the first is the default:")
	for _, g := range groups() {
		fmt.Fprintf(w, "  %s %s\n", g.name, g.parts)
		if len(g.sides) > 0 {
			fmt.Fprintf(w, "    \tsides: %s\n", strings.Join(g.sides, ", "))
		}
	}
	fmt.Fprintln(w, "\nThe flags:")
	flag.PrintDefaults()
}

// choose returns the group that the arguments select, checks the flags against it, and applies -quick.
func (b *bench) choose(args []string) (group, error) {
	all := groups()
	g := all[0]
	if i := slices.IndexFunc(all, func(g group) bool { return len(args) > 0 && g.name == args[0] }); i >= 0 {
		g, args = all[i], args[1:]
	}
	if b.parts = args; g.parts == "" && len(args) > 0 {
		return g, fmt.Errorf("%s has no part %q", g.name, args[0])
	}
	for name := range strings.SplitSeq(b.sides, ",") {
		if b.sides != "" && !slices.Contains(g.sides, name) {
			return g, fmt.Errorf("%s has no side %q, only %v", g.name, name, g.sides)
		}
	}
	if b.other != "" && !g.paired {
		return g, fmt.Errorf("-against does not work with %s: run it once with each -bin", g.name)
	}
	if b.quick {
		b.warm, b.scale = min(b.warm, 1), cmp.Or(b.scale, 0.1)
	}
	b.scale = cmp.Or(b.scale, 1)
	return g, nil
}

// selects reports whether -sides selects the named side.
func (b *bench) selects(side string) bool {
	if b.sides == "" {
		return b.other == "" || side == "millrace" || side == "bundled"
	}
	return slices.Contains(strings.Split(b.sides, ","), side)
}

// run runs a group and writes its report, which after a failure has the results so far.
func (b *bench) run(ctx context.Context, g group, out string) (err error) {
	if b.profs != "" {
		if err := os.MkdirAll(b.profs, 0o755); err != nil {
			return fmt.Errorf("create the directory for profiles: %w", err)
		}
	}
	if b.dir, err = os.MkdirTemp("", "millrace-bench-"); err != nil {
		return fmt.Errorf("create a directory: %w", err)
	}
	r := &report{notes: b.circumstances(ctx)}
	r.failed = errors.Join(g.run(b, ctx, r), b.stopNodes())
	r.note("The run took %v.", time.Since(b.begin).Round(time.Second))
	if r.failed != nil && os.Remove(b.dir) != nil { // it is not empty
		fmt.Fprintln(os.Stderr, "benchmarks: the programs' logs are in", b.dir)
	}
	if r.failed != nil && r.tables.Len() == 0 {
		return r.failed
	}
	if err := errors.Join(r.failed, r.write(os.Stdout, out)); err != nil {
		return err
	}
	return os.RemoveAll(b.dir)
}

// ordinaryJobs runs the default group.
func (b *bench) ordinaryJobs(ctx context.Context, r *report) error {
	o := ordinary.Options{
		Only: b.parts, Scale: b.scale, Limit: b.limit, Bin: b.bin, Against: b.other, Profiles: b.profs, Dir: b.dir, Logf: b.logf,
		Sides: slices.DeleteFunc(ordinary.Sides(), func(side string) bool { return !b.selects(side) || b.sides == "" && side == ordinary.ExtraSide }),
	}
	measured, err := ordinary.Run(ctx, o)
	if measured != nil {
		r.tables.WriteString(measured.Markdown())
		r.chart = measured.Chart()
	}
	return err
}

// logf prints a progress message with the elapsed time.
func (b *bench) logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%6s  %s\n", time.Since(b.begin).Round(time.Second), fmt.Sprintf(format, args...))
}

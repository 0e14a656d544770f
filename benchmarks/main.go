// SPDX-License-Identifier: Apache-2.0

// Program benchmarks compares Millrace with Kafka Streams on Apache Kafka, and with a hand-written franz-go loop, in
// one run on one machine. Each combination of a program and a broker is called a side. All sides have the same input,
// stop rule, commit interval and linger, and use TCP. Their outputs are compared record for record before a result
// counts. The main figure is CPU time per record, which is stable on a noisy machine.
//
// "make bench" builds and runs it; results go to benchmarks/results.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// A bench holds the settings and state of one run of the program.
type bench struct {
	bin    string // directory of Millrace's binaries
	other  string // directory of another build's binaries; "" for none
	base   string // commit that the "build" group compares with; "" for none
	dir    string // holds all files of this run; removed on success
	kafka  string // class path of Apache Kafka
	peers  string // class path of Peer
	cpus   string // CPUs that all programs share; "" for any
	noCgo  bool   // the "build" group also measures this tree with CGO_ENABLED=0
	quick  bool
	long   bool
	scale  float64 // fraction of the records to use
	warm   int     // repetitions after the first, at most
	limit  time.Duration
	linger time.Duration
	only   []string
	group  []workload // the workloads of the "nexmark" group, if it is selected
	sides  string     // substring that selects sides by name; "" for all
	among  []side     // the sides to select from; nil means sides()
	// backend is the state backend that Millrace uses in "rocksdb" workloads.
	backend string
	profs   string // where Millrace's profiles go; "" for none

	begin time.Time
	nodes map[string]*node
	runs  int
}

func main() {
	b := &bench{linger: linger, nodes: map[string]*node{}, begin: time.Now()}
	flag.StringVar(&b.bin, "bin", "bin", "the `folder` of millrace, bench-app, bench-nexmark, bench-byhand and bench-engine.test")
	flag.StringVar(&b.other, "against", "", "a `folder` like that of -bin: its application and broker take turns with Millrace, in place of the other sides")
	flag.StringVar(&b.base, "base", defaultBase, "the `commit` that build compares this tree with; none if it is empty")
	flag.BoolVar(&b.noCgo, "nocgo", false, "build also measures this tree with CGO_ENABLED=0")
	flag.StringVar(&b.cpus, "cpus", "two", "`processors` that all programs share, as taskset takes them: 0,1; two: the first two; any")
	flag.BoolVar(&b.quick, "quick", false, "a tenth of the records, one repetition after the first, within 5 minutes")
	flag.BoolVar(&b.long, "all", false, "the workloads that take many minutes as well, and all repetitions, whatever time it takes")
	flag.Float64Var(&b.scale, "scale", 0, "the `share` of the records; 0: all, or a tenth with -quick")
	flag.IntVar(&b.warm, "warm", 3, "repetitions after the first, which is told apart as cold; fewer, but one, where the time is short")
	flag.DurationVar(&b.limit, "limit", 0, "the `time` that it may take; 0: 24m, or 13m30s for nexmark, or 8m for growth, or 270s with -quick, or any with -all")
	flag.StringVar(&b.sides, "sides", "", "only the `sides` whose name, as \"Millrace on Apache Kafka\", has this in it")
	flag.StringVar(&b.backend, "backend", "rocksdb", "rocksdb or pebble: where Millrace keeps what Kafka Streams keeps in RocksDB")
	flag.StringVar(&b.profs, "profiles", "", "a `folder` for CPU and allocation profiles of Millrace's runs; they cost some of the time")
	tune := flag.Bool("tunings", false, "Millrace under several settings of Go's collector, and with a profile built in where there is a bench-app-pgo, in place of the sides")
	out := flag.String("out", "", "the `file` for the result, without ending: .md, .svg and .txt, for benchstat, are written")
	flag.Usage = func() {
		fmt.Fprintln(flag.CommandLine.Output(), "benchmarks [flags] [exactly-once] [topology or name of a workload | start | restore | latency | steady | recovery | queries | broker | quotas | engine | patterns] ...")
		fmt.Fprintln(flag.CommandLine.Output(), "benchmarks [flags] nexmark [q0 ... q9 | q2-early | q11 | q12 | q17 | q18 | table-join | foreign-key-join] ...")
		fmt.Fprintln(flag.CommandLine.Output(), "benchmarks [flags] cluster [loads | failover]")
		fmt.Fprintln(flag.CommandLine.Output(), "benchmarks [flags] connect [mirror | file]")
		fmt.Fprintf(flag.CommandLine.Output(), "benchmarks [flags] growth [%s] ...\n", dimensionNames())
		fmt.Fprintln(flag.CommandLine.Output(), "benchmarks [flags] build [franz-go | hello | rides | generated | first] ...")
		flag.PrintDefaults()
	}
	flag.Parse()
	b.only = flag.Args()
	if b.wantsNexmark() {
		b.among = nexmarkSides()
	}
	if *tune {
		b.among = tunings(b.bin)
	}
	b.exactlyOnce()
	b.applyDefaults()
	err := b.against()
	if err == nil {
		err = b.pin()
	}
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		err = b.run(ctx, *out)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "benchmarks:", err)
		os.Exit(1)
	}
}

// exactlyOnce switches to the exactly-once sides if the first argument is "exactly-once" or "recovery". Further
// arguments select the parts to run; without any, the parts that show the cost of exactly-once run.
func (b *bench) exactlyOnce() {
	if len(b.only) == 0 || b.only[0] != "exactly-once" && b.only[0] != "recovery" {
		return
	}
	b.among = guarantees()
	if b.only[0] == "exactly-once" {
		b.only = b.only[1:]
	}
	if len(b.only) == 0 {
		b.only = []string{"count, 10 k keys, every update", "count, 10 k keys, folded", "tumbling count, 10 s", "latency", "recovery"}
	}
}

// against applies -against: it keeps only the first side, and adds the same side from the other build.
func (b *bench) against() error {
	if b.other == "" {
		return nil
	}
	if b.standalone() != nil {
		return fmt.Errorf("-against does not work with %s: run it once with each -bin", b.only[0])
	}
	if b.among == nil {
		b.among = sides()
	}
	twin := b.among[0]
	twin.on = others
	b.among = []side{b.among[0], twin}
	return nil
}

// applyDefaults sets the defaults that depend on the kind of run.
func (b *bench) applyDefaults() {
	if b.quick {
		b.warm = min(b.warm, 1)
	}
	if b.scale == 0 {
		b.scale = 1
		if b.quick {
			b.scale = 0.1
		}
	}
	if b.limit == 0 {
		switch {
		case b.long:
			b.limit = 365 * 24 * time.Hour
		case b.quick:
			b.limit = 270 * time.Second
		case b.wantsNexmark():
			b.limit = nexmarkLimit
		case b.wantsGrowth():
			b.limit = growthLimit
		default:
			b.limit = 24 * time.Minute
		}
	}
}

func (b *bench) run(ctx context.Context, out string) (err error) {
	if b.wantsNexmark() {
		if b.group, err = nexmarkWorkloads(b.scale, b.only[1:]); err != nil {
			return err
		}
	}
	if b.profs != "" {
		if err := os.MkdirAll(b.profs, 0o755); err != nil {
			return fmt.Errorf("make the folder for profiles: %w", err)
		}
	}
	if b.dir, err = os.MkdirTemp("", "millrace-bench-"); err != nil {
		return fmt.Errorf("make a folder: %w", err)
	}
	defer func() {
		if err != nil {
			fmt.Fprintln(os.Stderr, "benchmarks: what the programs said is in", b.dir)
			return
		}
		err = os.RemoveAll(b.dir)
	}()
	if len(b.only) > 0 && b.only[0] == "ordinary" {
		return b.ordinaryJobs(ctx, out)
	}
	r := &report{kind: b.kind(), machine: machine(ctx), cpus: b.cpus, other: b.other}
	if group := b.standalone(); group != nil {
		if err := group(ctx, r); err != nil { // keep the results so far
			r.failed = append(r.failed, err)
		}
		r.took = time.Since(b.begin)
		return errors.Join(errors.Join(r.failed...), r.write(os.Stdout, out))
	}
	if b.wants("engine") { // first: it needs no Java
		if err := b.engine(ctx, r); err != nil {
			return fmt.Errorf("engine: %w", err)
		}
	}
	if slices.Contains(b.only, "patterns") { // only on request: it takes minutes and needs Apache Flink
		if err := b.patterns(ctx, r); err != nil {
			return fmt.Errorf("patterns: %w", err)
		}
	}
	needsBrokers := func(part string) bool { return part != "engine" && part != "patterns" }
	if len(b.only) == 0 || slices.ContainsFunc(b.only, needsBrokers) {
		if err := b.compare(ctx, r); err != nil { // keep the results so far
			r.left = append(r.left, "all after "+err.Error())
			r.took = time.Since(b.begin)
			return errors.Join(err, r.write(os.Stdout, out))
		}
	}
	r.took = time.Since(b.begin)
	return errors.Join(errors.Join(r.failed...), r.write(os.Stdout, out))
}

// standalone returns the selected group if it does not use the shared brokers, and nil otherwise.
func (b *bench) standalone() func(context.Context, *report) error {
	switch {
	case b.wantsCluster():
		return b.clusters
	case b.wantsConnect():
		return b.connect
	case b.wantsGrowth():
		return b.growth
	case b.wantsBuild():
		return b.builds
	default:
		return nil
	}
}

func (b *bench) kind() string {
	if b.scale == 1 || b.wantsBuild() {
		return ""
	}
	if b.wantsCluster() || b.wantsConnect() {
		return "short rounds and a cold JVM: good for a look, not for a claim"
	}
	return fmt.Sprintf("%g of the records, %d warm repetitions: good for a look, not for a claim", b.scale, b.warm)
}

// wants reports whether a part is selected.
func (b *bench) wants(part string) bool { return len(b.only) == 0 || slices.Contains(b.only, part) }

// compare runs the parts that compare Millrace with its peers on the shared brokers.
func (b *bench) compare(ctx context.Context, r *report) error {
	if b.needs(theirs) {
		if err := b.preparePeers(ctx, r); err != nil {
			return err
		}
	}
	if err := b.startNodes(ctx, r); err != nil {
		return errors.Join(err, b.stopNodes())
	}
	return errors.Join(b.all(ctx, r), b.stopNodes())
}

// preparePeers makes sure that the jars of Apache Kafka are present, and compiles the Kafka Streams program with javac.
func (b *bench) preparePeers(ctx context.Context, r *report) (err error) {
	if b.kafka, err = kafkanode.Classpath(); err != nil {
		return fmt.Errorf("the peers need Apache Kafka: %w", err)
	}
	if err := kafkanode.WriteLogging(filepath.Join(b.dir, "log4j2.yaml")); err != nil {
		return err
	}
	r.machine = append(r.machine, "Apache Kafka and Kafka Streams "+kafkanode.Version+
		"; RocksDB: Kafka Streams uses the one that it comes with, Millrace that of cmd/rocksdb")
	b.peers = filepath.Join(b.dir, "classes")
	return compileJava(ctx, b.kafka, b.peers, filepath.Join("benchmarks", "peers", "src", "main", "java", "Peer.java"))
}

// compileJava compiles a Java file, and the files in its directory that it uses, into the directory to.
func compileJava(ctx context.Context, classpath, to, file string) error {
	if text, err := exec.CommandContext(ctx, "javac", "--release", "25", "-nowarn", "-cp", classpath, "-sourcepath", filepath.Dir(file), "-d", to, file).CombinedOutput(); err != nil {
		return fmt.Errorf("compile %s (it needs a JDK 25): %w\n%s", filepath.Base(file), err, text)
	}
	return nil
}

// startNodes starts the brokers that are needed, and records each one's startup time and resident memory.
func (b *bench) startNodes(ctx context.Context, r *report) error {
	for _, x := range []struct {
		name   string
		launch func(context.Context) (*node, error)
	}{{ours, b.startOurs}, {others, b.startOthers}, {theirs, b.startTheirs}} {
		if !b.needs(x.name) {
			continue
		}
		begin := time.Now()
		n, err := x.launch(ctx)
		if err != nil {
			return err
		}
		b.nodes[n.name] = n
		took := time.Since(begin)
		u, err := used(n.pid)
		if err != nil {
			return err
		}
		r.starts = append(r.starts, start{what: n.name, took: took, memory: u.now})
	}
	return nil
}

func (b *bench) stopNodes() (err error) {
	for _, n := range b.nodes {
		err = errors.Join(err, n.stop())
	}
	return err
}

// reserve is the share of the time that is kept for the parts after the workloads.
const reserve = 0.25

// all measures every workload that was asked for, and the other parts.
func (b *bench) all(ctx context.Context, r *report) error {
	if b.wantsNexmark() {
		b.nexmark(ctx, b.group, r)
		return nil
	}
	if b.wants("start") {
		if err := b.programs(ctx, r); err != nil {
			return fmt.Errorf("start: %w", err)
		}
	}
	until := b.begin.Add(time.Duration(float64(b.limit) * (1 - reserve)))
	rows := chosen(workloads(b.scale), b.only, b.long)
	for i, w := range rows {
		if time.Now().After(until) {
			b.leaveOut(r, w.name)
			continue
		}
		share := time.Until(until) / time.Duration(len(rows)-i)
		if err := b.measure(ctx, w, time.Now().Add(share), r); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	for _, part := range []struct {
		name string
		run  func(context.Context, *report) error
		own  bool // runs only if it is named on the command line
	}{
		{"restore", b.restores, false},
		{"latency", b.latencies, false},
		{"steady", b.steadyFlows, true},
		{"recovery", b.recoveries, true},
		{"queries", b.queries, true},
		{"broker", b.brokers, true},
		{"quotas", b.quotas, true},
	} {
		if !b.wants(part.name) || part.own && len(b.only) == 0 {
			continue
		}
		if time.Since(b.begin) > b.limit {
			b.leaveOut(r, part.name)
			continue
		}
		if err := part.run(ctx, r); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	return nil
}

// leaveOut records that a part was skipped for lack of time.
func (b *bench) leaveOut(r *report, what string) {
	r.left = append(r.left, what)
	b.logf("%s: left out, the time is over (-limit)", what)
}

// logf prints a progress message with the elapsed time.
func (b *bench) logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%6s  %s\n", time.Since(b.begin).Round(time.Second), fmt.Sprintf(format, args...))
}

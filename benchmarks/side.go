// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// A node is a running broker.
type node struct {
	name string
	addr string
	dir  string // log directory; "" if the broker has no process of its own
	pid  int
	stop func() error
}

// A side is a combination of a program and a broker. It has one row in each workload.
type side struct {
	name  string
	on    string // the broker's name
	argv  commandLine
	skips func(w workload) bool
}

type commandLine func(b *bench, s side, w workload, n *node, data string) []string

func (s side) String() string { return s.name + " on " + s.on }

const (
	ours   = "Millrace's broker"
	others = "the other build's broker" // from -against; the application on it comes from that build too
	theirs = "Apache Kafka"
	inside = "the broker in its process"
)

// sides returns the default sides. Millrace is first, as the baseline of the ratios.
func sides() []side {
	never := func(workload) bool { return false }
	return []side{
		{"Millrace", ours, millrace, never},
		{"Millrace", inside, millrace, func(w workload) bool { return !w.inside }},
		{"Millrace", theirs, millrace, never},
		{"loop by hand", ours, byHand, notByHand},
		{"loop by hand", theirs, byHand, notByHand},
		{"Kafka Streams", theirs, streams, never},
	}
}

// tunings returns sides that compare garbage collector settings; see docs/internals/decisions/collector.md.
func tunings(bin string) []side {
	with := func(settings ...string) commandLine {
		return func(b *bench, s side, w workload, n *node, data string) []string {
			return append(append([]string{"env"}, settings...), millrace(b, s, w, n, data)...)
		}
	}
	all := []side{
		{"Millrace, GOGC=100", ours, with("GOGC=100"), notByHand},
		{"Millrace, GOGC=200", ours, with("GOGC=200"), notByHand},
		{"Millrace, GOGC=400", ours, with("GOGC=400"), notByHand},
		{"Millrace, GOGC=off GOMEMLIMIT=480MiB", ours, with("GOGC=off", "GOMEMLIMIT=480MiB"), notByHand},
	}
	if _, err := os.Stat(filepath.Join(bin, "bench-app-pgo")); err == nil {
		all = append(all, side{"Millrace, profile-guided", ours, func(b *bench, s side, w workload, n *node, data string) []string {
			argv := millrace(b, s, w, n, data)
			argv[0] += "-pgo"
			return argv
		}, notByHand})
	}
	return all
}

// guarantees returns the sides of the exactly-once comparison. The first, the baseline, is Millrace with exactly-once.
func guarantees() []side {
	with := func(argv commandLine, flags ...string) commandLine {
		return func(b *bench, s side, w workload, n *node, data string) []string {
			return append(argv(b, s, w, n, data), flags...)
		}
	}
	never := func(workload) bool { return false }
	recovers := func(w workload) bool { return w.session > 0 } // at-least-once may count a record twice in a recovery
	return []side{
		{"Millrace, exactly-once", ours, with(millrace, "-exactly-once"), never},
		{"Millrace, at-least-once", ours, millrace, recovers},
		{"Millrace, exactly-once", theirs, with(millrace, "-exactly-once"), never},
		{"Kafka Streams, exactly_once_v2", theirs, with(streams, "-guarantee", "exactly_once_v2"), never},
		{"Kafka Streams, exactly_once_v2, transactional stores", theirs, with(streams, "-guarantee", "exactly_once_v2", "-transactional", "true"), never},
	}
}

// sidesFor returns the selected sides that run a workload.
func (b *bench) sidesFor(w workload) []side {
	return slices.DeleteFunc(b.selectedSides(), func(s side) bool { return s.skips(w) })
}

// selectedSides returns the sides that the command line selects.
func (b *bench) selectedSides() []side {
	all := b.among
	if all == nil {
		all = sides()
	}
	return slices.DeleteFunc(slices.Clone(all), func(s side) bool { return !strings.Contains(s.String(), b.sides) })
}

// needs reports whether any selected side runs on the named broker.
func (b *bench) needs(node string) bool {
	return slices.ContainsFunc(b.selectedSides(), func(s side) bool { return s.on == node })
}

func notByHand(w workload) bool { return !w.byHand }

// Settings that all sides share.
const (
	commitInterval = 100 * time.Millisecond
	linger         = 10 * time.Millisecond
	workers        = 2
	batchBytes     = 1 << 20  // of a producer: franz-go's largest; Kafka Streams gets it as batch.size
	cacheBytes     = 64 << 20 // Kafka Streams' record cache where results are folded
)

// flags returns the flags that the Millrace and Kafka Streams programs have in common.
func (b *bench) flags(w workload, n *node, data string) []string {
	stores := w.stores
	if stores == "rocksdb" {
		stores = b.backend
	}
	return []string{
		"-brokers", n.addr, "-topology", w.topology, "-input", w.input.topic(), "-table", w.table.topic(),
		"-stores", stores, "-data", data, "-workers", strconv.Itoa(workers), "-memory", strconv.FormatInt(w.memory, 10),
		"-http", w.http, "-session", strconv.FormatInt(w.session.Milliseconds(), 10), "-standbys", strconv.Itoa(w.standbys),
		"-nexmark", w.input.prefix(),
	}
}

func millrace(b *bench, s side, w workload, n *node, data string) []string {
	profile := ""
	if b.profs != "" {
		profile = filepath.Join(b.profs, strings.ReplaceAll(s.String()+" "+w.topology+" "+w.stores, " ", "-"))
	}
	bin := b.bin
	if s.on == others {
		bin = b.other
	}
	argv := append([]string{filepath.Join(bin, "bench-app")}, b.flags(w, n, data)...)
	if w.query != nil {
		argv[0] = filepath.Join(bin, "bench-nexmark")
	}
	if w.size != 0 {
		argv = append(argv, "-size", strconv.Itoa(w.size))
	}
	if n.name == inside {
		argv = append(argv, "-broker", n.dir)
	}
	return append(argv, "-folded="+strconv.FormatBool(w.folded), "-profile", profile, "-commit", commitInterval.String(), "-linger", b.linger.String())
}

func byHand(b *bench, _ side, w workload, n *node, _ string) []string {
	return []string{
		filepath.Join(b.bin, "bench-byhand"), "-brokers", n.addr, "-topology", w.topology, "-input", w.input.topic(),
		"-folded=" + strconv.FormatBool(w.folded), "-commit", commitInterval.String(), "-linger", b.linger.String(),
	}
}

// streams returns the command line of the Kafka Streams program. As with Kafka's scripts, the JVM uses G1 and chooses
// its own heap size.
func streams(b *bench, _ side, w workload, n *node, data string) []string {
	line := kafkanode.CommandLine([]string{lastingCompilers}, filepath.Join(b.dir, "log4j2.yaml"), b.peers+string(os.PathListSeparator)+b.kafka, "Peer")
	return append(append([]string{"java"}, line...), append(b.flags(w, n, data), "-folded", strconv.FormatBool(w.folded), "-cache", strconv.Itoa(cacheBytes),
		"-commit", strconv.FormatInt(commitInterval.Milliseconds(), 10), "-linger", strconv.FormatInt(b.linger.Milliseconds(), 10),
		"-batch", strconv.Itoa(batchBytes))...)
}

// startOurs starts bin/millrace broker with Kafka's default flush policy, which leaves flushing to the operating
// system.
func (b *bench) startOurs(ctx context.Context) (*node, error) {
	return b.startOursIn(ctx, filepath.Join(b.dir, "millrace-broker"))
}

func (b *bench) startOursIn(ctx context.Context, dir string) (*node, error) {
	return startBroker(ctx, ours, b.bin, dir)
}

func (b *bench) startOthers(ctx context.Context) (*node, error) {
	return startBroker(ctx, others, b.other, filepath.Join(b.dir, "other-broker"))
}

func startBroker(ctx context.Context, name, bin, dir string) (*node, error) {
	p, err := launch(ctx, dir+".log", filepath.Join(bin, "millrace"), "broker", "--data", dir, "--listen", "127.0.0.1:0", "--log-level", "warn", "--flush", "os")
	if err != nil {
		return nil, err
	}
	addr, err := p.listening()
	if err != nil {
		return nil, errors.Join(err, p.stop())
	}
	return &node{name: name, addr: addr, dir: dir, pid: p.cmd.Process.Pid, stop: p.stop}, nil
}

// listening returns the address that the program prints in its first line.
func (p *process) listening() (string, error) {
	line, err := p.line()
	if err != nil {
		return "", err
	}
	addr, ok := strings.CutPrefix(line, "listening on ")
	if !ok {
		return "", fmt.Errorf("the broker said %q", line)
	}
	return addr, nil
}

// kafkaJVM are the options of Kafka's own start script, and lastingCompilers.
var kafkaJVM = []string{
	"-Xms1g", "-Xmx1g", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", lastingCompilers,
}

// lastingCompilers keeps the threads of a JVM's compilers from ending, so that compilerTime sees all their work.
const lastingCompilers = "-XX:-UseDynamicNumberOfCompilerThreads"

// startTheirs starts Apache Kafka.
func (b *bench) startTheirs(ctx context.Context) (*node, error) {
	dir := filepath.Join(b.dir, "kafka")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make a folder: %w", err)
	}
	k, err := kafkanode.Start(ctx, kafkanode.Config{Dir: dir, JVM: kafkaJVM})
	if err != nil {
		return nil, err
	}
	pid, err := k.PID()
	if err != nil {
		k.Kill()
		return nil, err
	}
	return &node{name: theirs, addr: k.Addr, dir: filepath.Join(dir, "logs"), pid: pid, stop: k.Stop}, nil
}

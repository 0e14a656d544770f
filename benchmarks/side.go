// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// The settings that all sides of a workload share.
const (
	commitInterval = 100 * time.Millisecond
	linger         = 10 * time.Millisecond
	workers        = 2
	batchBytes     = 1 << 20  // of a producer: franz-go's largest; Kafka Streams gets it as batch.size
	cacheBytes     = 64 << 20 // Kafka Streams' record cache, in workloads with cached updates
)

// prepare returns those of the named sides that -sides selects. It compiles their programs and starts their brokers.
func (b *bench) prepare(ctx context.Context, r *report, names ...string) ([]rig.Side, error) {
	sides := rig.Sides(slices.DeleteFunc(names, func(name string) bool { return !b.selects(name) }), b.other != "")
	for _, s := range sides {
		var err error
		switch s.Engine {
		case rig.Streams:
			b.java[s.Engine], err = rig.StreamsCommand(ctx, b.dir, "Peer")
			r.note("Kafka Streams %s has topology.optimization=all and its own RocksDB. Its record cache is off, or has %d MiB in workloads with cached updates.",
				kafkanode.Version, cacheBytes>>20)
		case rig.Flink:
			b.java[s.Engine], err = rig.FlinkCommand(ctx, b.dir, "NexmarkFlink")
			r.note("Flink SQL %s has its state on the heap, mini-batches of 100 ms, and a checkpoint each second.", rig.FlinkVersion)
		}
		if err := errors.Join(err, b.startNode(ctx, r, s.Broker)); err != nil {
			return nil, err
		}
	}
	r.note("The engines have %d partitions, %d threads, a linger of %v, batches of up to %d bytes, and no compression. Millrace and Kafka Streams commit every %v.",
		rig.Partitions, workers, linger, batchBytes, commitInterval)
	return sides, nil
}

// command returns the command line of a side's program, with its files in the directory data.
func (b *bench) command(s rig.Side, w workload, data string) []string {
	broker := b.nodes[s.Broker].Addr
	if s.Engine == rig.Flink {
		return slices.Concat(b.java[s.Engine], []string{broker, data})
	}
	flags := []string{ // the same for Millrace and Kafka Streams
		"-brokers", broker, "-topology", w.topology, "-input", w.input.topic(), "-nexmark", w.input.prefix(), "-data", data,
		"-session", strconv.FormatInt(w.session.Milliseconds(), 10), "-standbys", strconv.Itoa(w.standbys),
		"-workers", strconv.Itoa(workers), "-commit", strconv.FormatInt(commitInterval.Milliseconds(), 10), "-linger", strconv.FormatInt(linger.Milliseconds(), 10),
	}
	if s.Engine == rig.Streams {
		cache := 0
		if w.cached {
			cache = cacheBytes
		}
		return slices.Concat(b.java[s.Engine], flags,
			[]string{"-cache", strconv.Itoa(cache), "-batch", strconv.Itoa(batchBytes), "-exactly-once", strconv.FormatBool(w.exactlyOnce)})
	}
	bin := b.bin
	if s.Engine == rig.OtherBuild {
		bin = b.other
	}
	if b.profs != "" {
		flags = append(flags, "-profile", filepath.Join(b.profs, s.Name))
	}
	return slices.Concat([]string{filepath.Join(bin, "bench-app")}, flags,
		[]string{"-stores", b.backend, "-http", w.http, "-exactly-once=" + strconv.FormatBool(w.exactlyOnce)})
}

// selectedBrokers returns the names of the brokers that -sides selects, in groups that measure only brokers.
func (b *bench) selectedBrokers() (names []string) {
	if b.selects("bundled") {
		if names = append(names, rig.Bundled); b.other != "" {
			names = append(names, rig.OtherBundled)
		}
	}
	if b.selects("kafka") {
		names = append(names, rig.Kafka)
	}
	return names
}

// startNode starts the named broker, unless it is running. Like Apache Kafka, a bundled broker leaves flushing to the
// operating system.
func (b *bench) startNode(ctx context.Context, r *report, name string) error {
	if b.nodes[name] != nil {
		return nil
	}
	n, err := rig.StartBroker(ctx, name, b.dir, b.bin, b.other, "--flush", "os")
	if err != nil {
		return err
	}
	switch b.nodes[name] = n; name {
	case rig.Kafka:
		r.note("Apache Kafka %s has the JVM options of its start script. No figure counts a JVM's JIT compilers.", kafkanode.Version)
	case rig.Bundled:
		r.note("The bundled broker leaves flushing to the operating system (`--flush os`), as Apache Kafka does.")
	}
	return nil
}

func (b *bench) stopNodes() (err error) {
	for _, n := range b.nodes {
		err = errors.Join(err, n.Stop())
	}
	return err
}

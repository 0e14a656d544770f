// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"time"
)

func (r *report) markdown() string {
	var b strings.Builder
	b.WriteString("# Benchmarks\n\n")
	for _, line := range r.machine {
		fmt.Fprintf(&b, "- %s\n", line)
	}
	if r.kind != "" {
		fmt.Fprintf(&b, "- %s\n", r.kind)
	}
	if r.cpus != "" {
		fmt.Fprintf(&b, "- all programs share processors %s\n", r.cpus)
	}
	if len(r.left) > 0 {
		fmt.Fprintf(&b, "- left out, since the time was over: %s\n", strings.Join(r.left, "; "))
	}
	for _, err := range r.failed {
		fmt.Fprintf(&b, "- failed: %.300s\n", strings.Join(strings.Fields(err.Error()), " "))
	}
	switch {
	case r.cluster != nil:
		r.cluster.configurations(&b)
	case r.connect != nil:
		r.connect.configurations(&b)
	case r.growth != nil:
		r.growth.configurations(&b)
	case r.build != nil:
		r.build.configurations(&b)
	case r.other != "":
		fmt.Fprintf(&b, "- two builds of Millrace take turns; on %s, application and broker are those of %s\n", others, r.other)
	case len(r.patterns) > 0:
		b.WriteString("- Apache Flink 2.3.0: one job with parallelism 1, 3 GiB of heap with G1, else its defaults; Millrace: two workers, a commit a second, Go's collector as millrace.Main sets it\n")
	default:
		r.configurations(&b)
	}
	fmt.Fprintf(&b, "- took %v\n\n", r.took.Round(time.Second))
	for _, part := range []func(*strings.Builder){r.nexmarkTable, r.workloads, r.engineAlone, r.patternTable, r.restores, r.latencyTable, r.recoveryTable, r.queryTable, r.brokersAlone, r.quotaTable, r.clusterTables, r.connectTables, r.growthTables, r.buildTables, r.startTable} {
		part(&b)
	}
	return strings.TrimRight(b.String(), "\n") + "\n"
}

// configurations writes the settings of each side.
func (r *report) configurations(b *strings.Builder) {
	fmt.Fprintf(b, "- all sides: %d partitions, %d workers or threads, commit interval %v, linger %v, batches up to %d B, no compression, acks=all; "+
		"over TCP, but for the rows with the broker in its process; both brokers leave flushing to the system, which is Kafka's default\n",
		partitions, workers, commitInterval, linger, batchBytes)
	fmt.Fprintf(b, "- Millrace: MemoryLimit 512 MiB unless a row says otherwise, Go's collector and heap limit as millrace.Main sets them; its broker as `millrace broker --flush os` starts it\n")
	fmt.Fprintf(b, "- Kafka Streams: at-least-once unless a row says otherwise, topology.optimization=all, record cache 0 with every update and %d MiB where results are folded; "+
		"RocksDB as it sets it (50 MiB block cache and 3 x 16 MiB write buffers a store), bounded by one cache where a row says how much; G1 and heap as the JVM chooses\n", cacheBytes>>20)
	fmt.Fprintf(b, "- Apache Kafka: %s, group.initial.rebalance.delay.ms=0, else its defaults; its JIT compilers are not counted, nor are those of Kafka Streams\n", strings.Join(kafkaJVM, " "))
	if r.nexmark {
		b.WriteString("- keys and values of every first repetition's output were compared with a naive computation before a figure counted: all records of a stream, the final rows of a table\n")
		return
	}
	b.WriteString("- loop by hand: franz-go, a Go map, at-least-once, no restore: the least that the job costs; GOGC=400\n")
	b.WriteString("- every first repetition's output was compared with that of the first side, and that of counts and tumbling counts with the input, record for record in the order of each key (folded: each key's last record), before a figure counted\n")
}

func heading(b *strings.Builder, title, columns, align string) {
	fmt.Fprintf(b, "## %s\n\n%s\n%s\n", title, columns, align)
}

func (r *report) workloads(b *strings.Builder) {
	if len(r.rows) == 0 {
		return
	}
	heading(b, "Processor time, microseconds a record (median of the warm repetitions)",
		"| workload | | on | application | broker | together | least - most | cold | compilers, not counted | against Millrace | records/s | peak MiB: application | broker |",
		"|---|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|")
	last := ""
	for _, x := range r.rows {
		name := x.workload
		if name == last {
			name = ""
		}
		last = x.workload
		fmt.Fprintf(b, "| %s | %s | %s | %.2f | %.2f | %.2f | %.2f - %.2f | %.2f | %.2f | %.2f | %.0f | %d | %d |\n", name, x.side, x.on,
			x.app, x.broker, x.total, x.least, x.most, x.cold, x.compilers, x.times, x.rate, x.appPeak>>20, x.brokerPeak>>20)
	}
	b.WriteString("\n")
}

func (r *report) engineAlone(b *strings.Builder) {
	if len(r.engine) == 0 {
		return
	}
	heading(b, "Engine alone: fed from memory by slices that are used again, commits every 100 ms, what comes out is encoded and thrown away",
		"| workload | ns of processor time a record | B allocated | allocations |", "|---|--:|--:|--:|")
	for _, x := range r.engine {
		fmt.Fprintf(b, "| %s | %.0f | %.1f | %.3f |\n", x.workload, x.cpu, x.bytes, x.allocs)
	}
	b.WriteString("\n")
}

func (r *report) patternTable(b *strings.Builder) {
	if len(r.patterns) == 0 {
		return
	}
	heading(b, "Patterns: processor time, microseconds an event, fed from memory in one process; the same matches on both sides",
		"| pattern | keys | kinds of events | state in | events | matches | Millrace | Flink CEP | against Millrace |", "|---|--:|---|---|--:|--:|--:|--:|--:|")
	for _, x := range r.patterns {
		kinds := "four rare"
		if x.dense {
			kinds = "none rare"
		}
		matches, _, _ := strings.Cut(x.matches, " ")
		fmt.Fprintf(b, "| %s | %d | %s | %s | %d | %s | %.2f | %.2f | %.1f |\n", x.pattern, x.keys, kinds, x.stores, x.events, matches, x.ours, x.them, x.them/x.ours)
	}
	b.WriteString("\n")
}

func (r *report) restores(b *strings.Builder) {
	if len(r.restored) == 0 {
		return
	}
	heading(b, "Restore from the changelog, above a start with the state in place; counted on afterwards",
		"| | on | keys | ms | start ms | us of processor time a key: application | broker |", "|---|---|---|--:|--:|--:|--:|")
	for _, x := range r.restored {
		fmt.Fprintf(b, "| %s | %s | %d %s | %d | %d | %.2f | %.2f |\n",
			x.side, x.on, x.keys, x.order(), x.took.Milliseconds(), x.start.Milliseconds(), per(x.app, x.keys), per(x.broker, x.keys))
	}
	b.WriteString("\nTimes are those until all tasks process records: what of the state is in memory only by then, in memtables of Kafka Streams and in\n" +
		"layers of Millrace, goes to disk after that.\n\n")
}

func (r *report) latencyTable(b *strings.Builder) {
	if len(r.latencies) == 0 {
		return
	}
	heading(b, "Latency of the pass-through, from the intended time of sending to a reader of committed results; the warm sides take turns of a second",
		"| | on | records/s | linger ms | p50 ms | p99 ms | p99.9 ms | worst ms | p99 of the median turn | µs of processor time per record: application | broker | turns repeated for a pause of the host |",
		"|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, l := range r.latencies {
		fmt.Fprintf(b, "| %s | %s | %d | %d | %s | %s | %s | %s | %s | %.1f | %.1f | %d |\n",
			l.side, l.on, l.rate, l.linger.Milliseconds(), ms(l.p50), ms(l.p99), ms(l.p999), ms(l.worst), ms(l.usual), l.app, l.broker, l.repeated)
	}
	b.WriteString("\n")
}

func (r *report) recoveryTable(b *strings.Builder) {
	if len(r.recovered) == 0 {
		return
	}
	heading(b, fmt.Sprintf("Recovery: kill -9 of one of two instances that count %d records/s, with a session time-out of %v; each record counted once", r.recovered[0].rate, recoverySession),
		"| | on | keys | standbys | a partition without results, s | results late by more than a second, s after the kill |", "|---|---|--:|--:|--:|--:|")
	for _, x := range r.recovered {
		fmt.Fprintf(b, "| %s | %s | %d | %d | %.1f | %.1f |\n", x.side, x.on, x.keys, x.standbys, x.silent.Seconds(), x.took.Seconds())
	}
	b.WriteString("\nOne kill per row. The group notices it 4 to 8 s later, by where it falls between two heartbeats, which come every 2 s. A standby of Millrace notices it by the port that refuses connections.\n\n")
}

func (r *report) queryTable(b *strings.Builder) {
	if len(r.queries) == 0 {
		return
	}
	heading(b, fmt.Sprintf("Queries over HTTP beside a count that gets %d records/s: a key as JSON; one client, then %d at once on the same processors", queryRecords, queryClients),
		"| | on | one client: p50 ms | p99 ms | many: answers/s | us of the application's processor time |", "|---|---|--:|--:|--:|--:|")
	for _, q := range r.queries {
		fmt.Fprintf(b, "| %s | %s | %s | %s | %.0f | %.0f |\n", q.side, q.on, ms(q.p50), ms(q.p99), q.rate, q.cpu)
	}
	b.WriteString("\n")
}

func (r *report) brokersAlone(b *strings.Builder) {
	if len(r.loads) == 0 {
		return
	}
	heading(b, "Broker alone, one client (`millrace perf`); us are the broker's processor time a record, the median of the warm rounds",
		"| broker | size B | acks | codec | produce records/s | us | fetch, hot records/s | us | fetch, cold records/s | us |",
		"|---|--:|---|---|--:|--:|--:|--:|--:|--:|")
	for _, l := range r.loads {
		fmt.Fprintf(b, "| %s | %d | %s | %s |", l.broker, l.size, l.acks, l.codec)
		for _, w := range []brokerWork{l.produce, l.hot, l.cold} {
			fmt.Fprintf(b, " %.0f | %.3f |", w.rate, per(w.cpu, l.records))
		}
		b.WriteString("\n")
	}
	b.WriteString("\n")
}

func (r *report) startTable(b *strings.Builder) {
	if len(r.starts) == 0 {
		return
	}
	heading(b, "Start: brokers empty, applications (pass-through) until their tasks run",
		"| | ready after ms | MiB resident |", "|---|--:|--:|")
	for _, s := range r.starts {
		fmt.Fprintf(b, "| %s | %d | %d |\n", s.what, s.took.Milliseconds(), s.memory>>20)
	}
	b.WriteString("\n")
}

// per converts a CPU time to microseconds per record.
func per(d time.Duration, records int) float64 { return float64(d.Microseconds()) / float64(records) }

func ms(d time.Duration) string { return fmt.Sprintf("%.2f", float64(d.Microseconds())/1000) }

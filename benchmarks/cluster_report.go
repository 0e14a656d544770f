// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// Each target is the highest acceptable ratio of Millrace's figure to Apache Kafka's.
const (
	cpuTarget      = 0.5
	memoryTarget   = 0.1
	failoverTarget = 0.5
)

// A clusterReport holds the results of the "cluster" group.
type clusterReport struct {
	plan      clusterPlan
	loads     []loadRun
	failovers []failover
}

func (r *clusterReport) write(to *report) {
	to.note("Both sides have %d brokers, which are also the controllers, %[1]d replicas, min.insync.replicas=2 and their default timings. They leave flushing to the operating system.", clusterSize)
	to.note("The clients are franz-go on the same CPUs: idempotent, with acks=all and without compression.")
	to.note("Apache Kafka: %s, %s", strings.Join(rig.KafkaJVM, " "), deleteSoon)
	r.targetTable(&to.tables)
	r.loadTable(&to.tables)
	r.failoverTable(&to.tables)
}

// sorted returns the measured rounds, the cheapest first.
func (x loadRun) sorted() []loadRound {
	return slices.SortedFunc(slices.Values(x.measured), func(a, b loadRound) int { return cmp.Compare(a.cpu, b.cpu) })
}

func (x loadRun) median() loadRound { return x.sorted()[len(x.measured)/2] }

// memory returns the highest resident memory at the end of a measured round, in MiB.
func (x loadRun) memory() float64 {
	var most int64
	for _, round := range x.measured {
		most = max(most, round.memory)
	}
	return float64(most) / (1 << 20)
}

// resident is like memory, but counts shared pages for each broker.
func (x loadRun) resident() float64 {
	var most int64
	for _, round := range x.measured {
		most = max(most, round.resident)
	}
	return float64(most) / (1 << 20)
}

// targetTable compares the figures that both sides have.
func (r *clusterReport) targetTable(b *strings.Builder) {
	var rows strings.Builder
	row := func(what string, decimals int, our, their, target float64) {
		verdict := rig.Verdict(our <= target*their)
		fmt.Fprintf(&rows, "| %s | %.*f | %.*f | %.3f | %g: %s |\n", what, decimals, our, decimals, their, our/their, target, verdict)
	}
	for _, our := range r.loads {
		for _, their := range r.loads {
			if our.on == rig.Bundled && their.on == rig.Kafka && our.load == their.load {
				row(our.load.String()+": µs per record", 2, our.median().perRecord(), their.median().perRecord(), cpuTarget)
				row(our.load.String()+": MiB, shared pages once", 0, our.memory(), their.memory(), memoryTarget)
			}
		}
	}
	for _, our := range r.failovers {
		for _, their := range r.failovers {
			if our.on == rig.Bundled && their.on == rig.Kafka && our.fault == their.fault {
				row(our.fault.String()+": s without an acknowledgement", 2, our.gap.Seconds(), their.gap.Seconds(), failoverTarget)
			}
		}
	}
	if rows.Len() > 0 {
		heading(b, "Three brokers of Millrace beside three of Apache Kafka", "| | Millrace | Apache Kafka | ratio | target, at most |", "|---|--:|--:|--:|---|")
		b.WriteString(rows.String() + "\n")
	}
}

func (r *clusterReport) loadTable(b *strings.Builder) {
	if len(r.loads) == 0 {
		return
	}
	heading(b, fmt.Sprintf("Replicated produce to %d partitions, with a consumer that keeps up; CPU time and memory of the three brokers together", loadPartitions),
		"| load | on | µs per record | min - max | warm-up rounds | compilers, not counted | records per batch | MiB, shared pages once | sum of resident MiB | acknowledged: p50 ms | p99 ms | consumed: p50 ms | p99 ms |",
		"|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, l := range r.plan.loads {
		for _, x := range r.loads {
			if x.load == l {
				x.writeRow(b)
			}
		}
	}
	fmt.Fprintf(b, "\nLoads and sides take turns in rounds of %v. CPU time is the median of %d measured rounds, without the threads of the JVM's compilers.\n"+
		"Latencies are those of all measured batches, from the intended time of sending.\n\n", r.plan.round, r.plan.measured)
}

func (x loadRun) writeRow(b *strings.Builder) {
	var warmUp []string
	for _, round := range x.warmUp {
		warmUp = append(warmUp, fmt.Sprintf("%.2f", round.perRecord()))
	}
	var acked, read []time.Duration
	for _, round := range x.measured {
		acked, read = append(acked, round.acked...), append(read, round.read...)
	}
	rounds, mid := x.sorted(), x.median()
	ack50, ack99 := quantiles(acked)
	read50, read99 := quantiles(read)
	fmt.Fprintf(b, "| %s | %s | %.2f | %.2f - %.2f | %s | %.2f | %.0f | %.0f | %.0f | %s | %s | %s | %s |\n", x.load, x.on,
		mid.perRecord(), rounds[0].perRecord(), rounds[len(rounds)-1].perRecord(), strings.Join(warmUp, ", "), rig.PerRecord(mid.compilers, mid.records),
		float64(mid.records)/float64(mid.batches), x.memory(), x.resident(), ms(ack50), ms(ack99), ms(read50), ms(read99))
}

func (r *clusterReport) failoverTable(b *strings.Builder) {
	if len(r.failovers) == 0 {
		return
	}
	heading(b, fmt.Sprintf("Failover: a producer sends a record every %v to one partition, one at a time", probeEvery),
		"| fault | on | longest time without an acknowledgement, s |", "|---|---|--:|")
	for _, f := range r.plan.faults {
		for _, x := range r.failovers {
			if x.fault == f {
				fmt.Fprintf(b, "| %s | %s | %.2f |\n", x.fault, x.on, x.gap.Seconds())
			}
		}
	}
	fmt.Fprintf(b, "\nOne fault per row. The producer gives up a request after %v, and retries and refreshes its metadata every %v.\n"+
		"Every acknowledged record was read back, once and in order, before a figure counted.\n\n", requestTimeout, retryBackoff)
}

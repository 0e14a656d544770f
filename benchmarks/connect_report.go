// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// copyTarget is the highest acceptable ratio of Millrace's CPU time to the peer's.
const copyTarget = 0.2

var codecs = [...]string{"uncompressed", "gzip", "snappy", "lz4", "zstd"}

// A connectReport holds the results of the "connect" group.
type connectReport struct {
	warmUp   map[bool]int // number of unmeasured rounds, by whether the copier is a peer
	measured int          // number of measured rounds
	runs     []copyRun
}

// A copyRun is the rounds of one copier under one load.
type copyRun struct {
	copier           string
	peer             bool
	load             copyLoad
	warmUp, measured []copyRound
}

// sorted returns the measured rounds, the cheapest first.
func (x copyRun) sorted() []copyRound {
	return slices.SortedFunc(slices.Values(x.measured), func(a, b copyRound) int { return cmp.Compare(a.cpu, b.cpu) })
}

func (x copyRun) median() copyRound { return x.sorted()[len(x.measured)/2] }

func (r *connectReport) write(to *report) {
	to.note("The copiers alternate round by round. Each has its own bundled brokers, with `--flush os`. Only the copier's process is measured.")
	to.note("A mirrored topic has 6 partitions, no keys, and batches of %d KiB before compression.", sourceBatchBytes>>10)
	to.note("Millrace has its default settings, and writes in transactions.")
	to.note("Kafka Connect is at-least-once and does not compress: %s; %s", strings.Join(largeBatches, ", "), strings.Join(connectJVM, " "))
	if len(r.runs) > 0 {
		r.targetTable(&to.tables)
		r.roundTable(&to.tables)
	}
}

func (r *connectReport) targetTable(b *strings.Builder) {
	var rows strings.Builder
	for _, our := range r.runs {
		for _, their := range r.runs {
			if our.peer || !their.peer || our.load != their.load {
				continue
			}
			ourTime, theirTime := our.median().perRecord(), their.median().perRecord()
			verdict := rig.Verdict(ourTime <= copyTarget*theirTime)
			fmt.Fprintf(&rows, "| %s | %s | %.3f | %s | %.3f | %.3f | %g: %s |\n", our.load, our.copier, ourTime, their.copier, theirTime, ourTime/theirTime, copyTarget, verdict)
		}
	}
	if rows.Len() > 0 {
		heading(b, "CPU time beside Kafka Connect", "| records | Millrace | µs per record | peer | µs per record | ratio | target, at most |", "|---|---|--:|---|--:|--:|---|")
		b.WriteString(rows.String() + "\n")
	}
}

func (r *connectReport) roundTable(b *strings.Builder) {
	heading(b, "All copiers", "| records | copier | writes | per round | µs per record | min - max | warm-up rounds | compilers, not counted | records per second | MiB resident |",
		"|---|---|---|--:|--:|--:|--:|--:|--:|--:|")
	for _, x := range r.runs {
		var warmUp []string
		for _, round := range x.warmUp {
			warmUp = append(warmUp, fmt.Sprintf("%.2f", round.perRecord()))
		}
		rounds, mid := x.sorted(), x.median()
		fmt.Fprintf(b, "| %s | %s | %s | %d | %.3f | %.3f - %.3f | %s | %.2f | %.0f | %d |\n", x.load, x.copier, codecs[mid.codec], mid.records, mid.perRecord(),
			rounds[0].perRecord(), rounds[len(rounds)-1].perRecord(), strings.Join(warmUp, ", "), rig.PerRecord(mid.compilers, mid.records),
			float64(mid.records)/mid.took.Seconds(), mid.memory>>20)
	}
	fmt.Fprintf(b, "\nThe copier is stopped while a round's records are added to its source. The round ends when a consumer on the same CPUs has\n"+
		"read them all from the copy, committed, each once and in order. Figures are those of the median of %d measured rounds,\n"+
		"without the start of the program and without the threads of the JVM's compilers.\n\n", r.measured)
}

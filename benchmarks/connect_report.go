// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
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

func (r *connectReport) configurations(b *strings.Builder) {
	b.WriteString("- the copiers of a load take turns, round by round, each on single brokers of Millrace of its own, with `--flush os`; only the copier's process is measured\n")
	fmt.Fprintf(b, "- topics to mirror: 6 partitions, no keys, batches of %d KiB before compression\n", sourceBatchBytes>>10)
	b.WriteString("- Millrace: its defaults; it writes in transactions\n")
	fmt.Fprintf(b, "- Kafka Connect: at least once, without compression, %s; %s\n", strings.Join(largeBatches, ", "), strings.Join(connectJVM, " "))
}

func (r *report) connectTables(b *strings.Builder) {
	if r.connect != nil && len(r.connect.runs) > 0 {
		r.connect.targetTable(b)
		r.connect.roundTable(b)
	}
}

func (r *connectReport) targetTable(b *strings.Builder) {
	var rows strings.Builder
	for _, our := range r.runs {
		for _, their := range r.runs {
			if our.peer || !their.peer || our.load != their.load {
				continue
			}
			ourTime, theirTime, verdict := our.median().perRecord(), their.median().perRecord(), "met"
			if ourTime > copyTarget*theirTime {
				verdict = "missed"
			}
			fmt.Fprintf(&rows, "| %s | %s | %.3f | %s | %.3f | %.3f | %g: %s |\n", our.load, our.copier, ourTime, their.copier, theirTime, ourTime/theirTime, copyTarget, verdict)
		}
	}
	if rows.Len() > 0 {
		heading(b, "Processor time beside Kafka Connect", "| records | Millrace | us per record | peer | us per record | share | target, at most |", "|---|---|--:|---|--:|--:|---|")
		b.WriteString(rows.String() + "\n")
	}
}

func (r *connectReport) roundTable(b *strings.Builder) {
	heading(b, "All copiers", "| records | copier | writes | per round | us per record | least - most | warm-up rounds | compilers, not counted | records per second | MiB resident |",
		"|---|---|---|--:|--:|--:|--:|--:|--:|--:|")
	for _, x := range r.runs {
		var warmUp []string
		for _, round := range x.warmUp {
			warmUp = append(warmUp, fmt.Sprintf("%.2f", round.perRecord()))
		}
		rounds, mid := x.sorted(), x.median()
		fmt.Fprintf(b, "| %s | %s | %s | %d | %.3f | %.3f - %.3f | %s | %.2f | %.0f | %d |\n", x.load, x.copier, codecs[mid.codec], mid.records, mid.perRecord(),
			rounds[0].perRecord(), rounds[len(rounds)-1].perRecord(), strings.Join(warmUp, ", "), per(mid.compilers, mid.records),
			float64(mid.records)/mid.took.Seconds(), mid.memory>>20)
	}
	fmt.Fprintf(b, "\nThe copier is stopped while a round's records are added to its source. The round ends when a consumer on the same processors has\n"+
		"read them all from the copy, committed, each once and in its place. Figures are those of the median of %d measured rounds,\n"+
		"without the start of the program and without the threads of the JVM's compilers.\n\n", r.measured)
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A buildReport holds the results of the "build" group.
type buildReport struct {
	base string // the commit to compare with
	rows []buildRow
}

// A buildRow is the builds of one program on one tree.
type buildRow struct {
	program buildCase
	tree    string
	samples []buildSample
}

// A buildSample is one run of "go build".
type buildSample struct {
	cpu           time.Duration // of the go command and all its subprocesses
	compile, link time.Duration // parts of cpu
	peak, size    int64         // in bytes: peak memory of the largest process; size of the binary
}

// sorted returns the samples, the cheapest first.
func (x buildRow) sorted() []buildSample {
	return slices.SortedFunc(slices.Values(x.samples), func(a, b buildSample) int { return cmp.Compare(a.cpu, b.cpu) })
}

func (x buildRow) median() buildSample { return x.sorted()[len(x.samples)/2] }

func (r *buildReport) write(to *report) {
	to.note("Each program is a separate module. It is built by `go build -trimpath`, without tags, after one word in it has changed. The trees alternate.")
	to.note("A generated topology has N branches, each with two struct types of its own and seven operators.")
	if len(r.rows) == 0 {
		return
	}
	b := &to.tables
	heading(b, "Builds", "| program | Millrace | runs | CPU time, s | min - max | compiling | linking | peak memory, MB | binary, MB |", "|---|---|--:|--:|--:|--:|--:|--:|--:|")
	for _, x := range r.rows {
		all, mid := x.sorted(), x.median()
		fmt.Fprintf(b, "| %s | %s | %d | %.1f | %.1f - %.1f | %.1f | %.1f | %d | %d |\n", x.program.name, x.tree, len(all), mid.cpu.Seconds(),
			all[0].cpu.Seconds(), all[len(all)-1].cpu.Seconds(), mid.compile.Seconds(), mid.link.Seconds(), mid.peak/1e6, mid.size/1e6)
	}
	b.WriteString("\nFigures are those of the run with the median CPU time: user and system time of the go command with all that it starts.\n" +
		"Peak memory is that of the largest process.\n\n")
	r.ratioTable(b)
}

// ratioTable compares this tree with the base, and the larger generated topology with the smaller.
func (r *buildReport) ratioTable(b *strings.Builder) {
	var rows strings.Builder
	for _, x := range r.rows {
		for _, y := range r.rows {
			isBase := y.program == x.program && y.tree == r.base && x.tree != r.base
			isHalf := y.program.branches > 0 && 2*y.program.branches == x.program.branches
			if !isBase && !isHalf {
				continue
			}
			ours, theirs := x.median(), y.median()
			fmt.Fprintf(&rows, "| %s; %s | %s; %s | %.2f | %.2f | %.2f | %.2f |\n", x.program.name, x.tree, y.program.name, y.tree, float64(ours.cpu)/float64(theirs.cpu),
				float64(ours.compile)/float64(theirs.compile), float64(ours.link)/float64(theirs.link), float64(ours.peak)/float64(theirs.peak))
		}
	}
	if rows.Len() > 0 {
		heading(b, "Ratios", "| build | divided by | CPU time | compiling | linking | peak memory |", "|---|---|--:|--:|--:|--:|")
		b.WriteString(rows.String() + "\n")
	}
}

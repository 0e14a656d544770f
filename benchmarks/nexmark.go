// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/benchmarks/nexmark"
)

// notInFlink has the queries that Flink SQL cannot express, with the reason.
var notInFlink = map[string]string{"q2-early": "its filters see only decoded rows, so the query would be the same as q2"}

// A nexmarkRow is the cheapest warm repetition of a query on one side. A JVM may still be compiling in the others.
type nexmarkRow struct {
	query         *nexmark.Query
	side          rig.Side
	read, written int // records
	sample
}

// nexmarkWorkloads returns the workloads of the named queries, or of all if there are no names.
func nexmarkWorkloads(scale float64, names []string) (selected []workload, err error) {
	var known []string
	for _, q := range nexmark.Queries() {
		g := nexmark.Generator{Seed: 1, Events: max(5000, int(float64(q.Events)*scale)), Rate: 10_000, Start: base, Tail: 2000}
		g.Population = q.Population * int64(g.Events) / int64(q.Events)
		var inputs [2]input
		for i, kind := range q.Reads {
			inputs[i] = input{records: g.Count(kind), events: g, kind: kind}
		}
		cached := q.Output == nexmark.Cached || q.Output == nexmark.Windows
		if known = append(known, q.Name); len(names) == 0 || slices.Contains(names, q.Name) {
			selected = append(selected, workload{topology: q.Name, query: &q, cached: cached, input: inputs[0], second: inputs[1]})
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("nexmark has no query %q, only %v", name, known)
		}
	}
	return selected, nil
}

// nexmark runs the "nexmark" group.
func (b *bench) nexmark(ctx context.Context, r *report) error {
	workloads, err := nexmarkWorkloads(b.scale, b.parts)
	if err != nil {
		return err
	}
	sides, err := b.prepare(ctx, r, "millrace", "bundled", "flink", "streams")
	if err != nil {
		return err
	}
	r.note("All sides are at-least-once. The output of each first repetition was compared with a naive computation: all records of a stream, or the final rows of a table.")
	rows, err := b.measureQueries(ctx, workloads, sides)
	writeNexmark(r, rows)
	return err
}

// measureQueries measures each workload on each side. If one fails, it continues with the next.
func (b *bench) measureQueries(ctx context.Context, workloads []workload, sides []rig.Side) (rows []nexmarkRow, failed error) {
	for _, w := range workloads {
		want := expected(w)
		for _, s := range sides {
			if ctx.Err() != nil || s.Engine == rig.Flink && notInFlink[w.topology] != "" {
				continue
			}
			x, err := b.measureQuery(ctx, w, s, want)
			if err != nil {
				b.logf("%s, %s: %v", w.topology, s, err)
				failed = errors.Join(failed, fmt.Errorf("%s, %s: %w", w.topology, s, err))
				continue
			}
			rows = append(rows, x)
		}
	}
	return rows, errors.Join(failed, ctx.Err())
}

// measureQuery runs one repetition that is checked and warms the program up, and then the measured repetitions.
func (b *bench) measureQuery(ctx context.Context, w workload, s rig.Side, want map[string]outcome) (x nexmarkRow, err error) {
	if err := w.load(ctx, b.nodes[s.Broker].Addr); err != nil {
		return x, err
	}
	c, err := b.startContender(ctx, w, s)
	if err != nil {
		return x, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	x = nexmarkRow{query: w.query, side: s, read: w.records()}
	for i := range 1 + b.warm {
		id := fmt.Sprintf("%s-%d-%d", w.topology, b.runs, i)
		limited, cancel := context.WithTimeout(ctx, b.limit)
		if err = c.repetition(limited, w, id); err == nil && i == 0 {
			x.written, err = c.check(limited, w, id, want)
		}
		cancel()
		if err := errors.Join(err, c.remove(ctx, id)); err != nil {
			return x, err
		}
		last := c.samples[i]
		b.logf("%s, %s, repetition %d: %.2f µs per record (%.2f + broker %.2f)", w.topology, s, i, last.total(), last.engine, last.broker)
	}
	x.sample = slices.MinFunc(c.samples[min(1, b.warm):], func(a, b sample) int { return cmp.Compare(a.total(), b.total()) })
	return x, nil
}

// nexmarkTarget is the highest acceptable geometric mean of the ratios of Millrace's CPU time to Flink's.
const nexmarkTarget = 0.25

// writeNexmark writes a summary for each side of Millrace, and then all rows.
func writeNexmark(r *report, rows []nexmarkRow) {
	if len(rows) == 0 {
		return
	}
	ratio := func(x nexmarkRow, peer string) (float64, bool) {
		i := slices.IndexFunc(rows, func(y nexmarkRow) bool { return y.query == x.query && y.side.Engine == peer })
		return x.total() / rows[max(i, 0)].total(), i >= 0 && x.side.Engine != peer
	}
	var table strings.Builder
	var sides []rig.Side
	for _, x := range rows {
		if x.side.IsMillrace() && !slices.Contains(sides, x.side) {
			sides = append(sides, x.side)
		}
		fmt.Fprintf(&table, "| %s, %s | %s | **%.2f** | %.2f | %.2f | %.2f |", x.query.Name, x.query.Title, x.side, x.total(), x.engine, x.broker, x.compilers)
		for _, peer := range []string{rig.Flink, rig.Streams} {
			if times, ok := ratio(x, peer); ok {
				fmt.Fprintf(&table, " %.2f", times)
			}
			table.WriteString(" |")
		}
		fmt.Fprintf(&table, " %d | %d | %d |\n", x.peak>>20, x.read, x.written)
	}
	b := &r.tables
	heading(b, "NEXMark: CPU time divided by the peer's", "| Side | Peer | Queries | Geometric mean | Highest | Targets |", "|---|---|--:|--:|--:|---|")
	for _, s := range sides {
		for _, peer := range []string{rig.Flink, rig.Streams} {
			n, product, highest, dearest := 0, 1.0, 0.0, ""
			for _, x := range rows {
				if times, ok := ratio(x, peer); ok && x.side == s {
					if n, product = n+1, product*times; times > highest {
						highest, dearest = times, x.query.Name
					}
				}
			}
			if n == 0 {
				continue
			}
			mean, targets := math.Pow(product, 1/float64(n)), ""
			if peer == rig.Flink {
				targets = fmt.Sprintf("mean at most %g: %s; no query above 1: %s", nexmarkTarget, rig.Verdict(mean <= nexmarkTarget), rig.Verdict(highest <= 1))
			}
			fmt.Fprintf(b, "| %s | %s | %d | %.2f | %.2f (%s) | %s |\n", s, peer, n, mean, highest, dearest, targets)
		}
	}
	for _, q := range nexmark.Queries() {
		if reason := notInFlink[q.Name]; reason != "" {
			fmt.Fprintf(b, "\nFlink SQL cannot express %s: %s.\n", q.Name, reason)
		}
	}
	b.WriteString("\n")
	heading(b, "CPU time in µs per record read, in the cheapest warm repetition",
		"| Query | Side | CPU time | Engine | Broker | JIT, not counted | Ratio to Flink | Ratio to Kafka Streams | Engine MiB | Records read | Written |",
		"|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|")
	b.WriteString(table.String() + "\nThe number of records written depends on the number of commits. " +
		"In q5, q7, q8, q11 and q12, Millrace and Flink emit a window when it closes, and Kafka Streams emits updates. " +
		"In q17, only Flink waits for the close.\n")
}

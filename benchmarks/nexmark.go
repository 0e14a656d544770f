// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/benchmarks/nexmark"
)

// nexmarkLimit is the default of -limit for the "nexmark" group.
const nexmarkLimit = 13*time.Minute + 30*time.Second

// wantsNexmark reports whether the first argument selects the "nexmark" group. The other arguments are then query
// names.
func (b *bench) wantsNexmark() bool { return len(b.only) > 0 && b.only[0] == "nexmark" }

// nexmarkSides are the two engines, each on its own broker.
func nexmarkSides() []side {
	never := func(workload) bool { return false }
	return []side{{"Millrace", ours, millrace, never}, {"Kafka Streams", theirs, streams, never}}
}

// nexmarkWorkloads returns the workloads of the named queries, or of all if there are no names.
func nexmarkWorkloads(scale float64, names []string) ([]workload, error) {
	var all []workload
	var known []string
	for _, q := range nexmark.Queries() {
		g := nexmark.Generator{Seed: 1, Events: max(5000, int(float64(q.Events)*scale)), Rate: 10_000, Start: base}
		g.Population = q.Population * int64(g.Events) / int64(q.Events)
		var inputs [2]input
		for i, kind := range q.Reads {
			inputs[i] = input{records: g.Count(kind), events: g, kind: kind}
		}
		known = append(known, q.Name)
		all = append(all, workload{
			name: q.Name + ", " + q.Title, topology: q.Name, query: &q,
			folded: q.Output == nexmark.Folded, stores: "rocksdb", input: inputs[0], table: inputs[1],
		})
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("nexmark has no query %q, only %s", name, strings.Join(known, " "))
		}
	}
	return chosen(all, names, false), nil
}

// nexmark measures the workloads, each in an equal share of the remaining time. If one fails or hangs, it reports the
// failure and goes on to the next.
func (b *bench) nexmark(ctx context.Context, rows []workload, r *report) {
	r.nexmark = true
	for i, w := range rows {
		left := b.limit - time.Since(b.begin)
		if left <= 0 || ctx.Err() != nil {
			b.leaveOut(r, w.name)
			continue
		}
		share := left / time.Duration(len(rows)-i+1) // one share is kept for workloads that overrun
		bounded, cancel := context.WithTimeout(ctx, min(left, max(3*share, 2*time.Minute)))
		if err := b.measure(bounded, w, time.Now().Add(share), r); err != nil {
			b.logf("%s: failed: %v", w.name, err)
			r.failed = append(r.failed, fmt.Errorf("%s: %w", w.name, errors.Join(bounded.Err(), err)))
		}
		cancel()
	}
}

// nexmarkTable compares the best repetitions: a JVM may still be compiling in the others.
func (r *report) nexmarkTable(b *strings.Builder) {
	if !r.nexmark || r.other != "" {
		return
	}
	heading(b, "NEXMark: processor time of application and broker, microseconds per record read (best warm repetition of each side)",
		"| query | records read | written: Millrace | Kafka Streams | warm repetitions | time: Millrace | Kafka Streams | against Millrace |",
		"|---|--:|--:|--:|--:|--:|--:|--:|")
	for i := 1; i < len(r.rows); i++ {
		if x, y := r.rows[i-1], r.rows[i]; x.workload == y.workload {
			fmt.Fprintf(b, "| %s | %d | %d | %d | %d | %.2f | %.2f | %.1f |\n", x.workload, x.read, x.written, y.written, x.warm, x.least, y.least, y.least/x.least)
		}
	}
	b.WriteString("\nRecords written are those of the cold repetition. Where results are folded, their number depends on the number of commits.\n\n")
}

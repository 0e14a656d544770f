// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/millrace/millrace/benchmarks/indexed/figures"
	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// indexes runs the group indexes: the cost of a secondary index in writes, and the time of a lookup by it.
func (b *bench) indexes(ctx context.Context, r *report) error {
	if err := b.startNode(ctx, r, rig.Bundled); err != nil {
		return err
	}
	rows := max(int(1e6*b.scale)/1000, 1) * 1000
	var plain, indexed []figures.Figures
	for range b.warm + 1 { // in turns, so that a drift of the machine affects both alike
		without, err := b.runIndexed(ctx, rows)
		if err != nil {
			return err
		}
		with, err := b.runIndexed(ctx, rows, "-index")
		if err != nil {
			return err
		}
		plain, indexed = append(plain, without), append(indexed, with)
	}
	median := func(runs []figures.Figures, of func(figures.Figures) float64) float64 {
		all := make([]float64, len(runs))
		for i, f := range runs {
			all[i] = of(f)
		}
		slices.Sort(all)
		return all[len(all)/2]
	}
	heading(&r.tables, fmt.Sprintf("CPU time of a write among %d rows, in µs", rows),
		"| Write | Without an index | With one | Ratio | At most 1.5 |", "|---|--:|--:|--:|---|")
	write := func(name string, of func(figures.Figures) float64) {
		without, with := median(plain, of), median(indexed, of)
		fmt.Fprintf(&r.tables, "| %s | %s | %s | %.2f | %s |\n", name, rig.Figure(without), rig.Figure(with), with/without, rig.Verdict(with <= 1.5*without))
	}
	write("A new row", func(f figures.Figures) float64 { return f.Insert })
	write("A change that keeps the indexed value", func(f figures.Figures) float64 { return f.Update })
	write("A change of the indexed value", func(f figures.Figures) float64 { return f.Move })

	large, err := b.runIndexed(ctx, 10*rows, "-index", "-changes=false")
	if err != nil {
		return err
	}
	lookup, scan := median(indexed, func(f figures.Figures) float64 { return f.Lookup }), median(indexed, func(f figures.Figures) float64 { return f.Scan })
	r.tables.WriteString("\n")
	heading(&r.tables, "Finding 10 rows, in µs", "| Rows | By index, median | 99th percentile | By scan | Target |", "|--:|--:|--:|--:|---|")
	fmt.Fprintf(&r.tables, "| %d | %.0f | %.0f | %.0f | 1/%.0f of the scan; at most 1/100: %s |\n",
		rows, lookup, median(indexed, func(f figures.Figures) float64 { return f.SlowLookup }), scan, scan/lookup, rig.Verdict(100*lookup <= scan))
	fmt.Fprintf(&r.tables, "| %d | %.0f | %.0f | %.0f | %.2f times the lookup above; at most 2: %s |\n",
		10*rows, large.Lookup, large.SlowLookup, large.Scan, large.Lookup/lookup, rig.Verdict(large.Lookup <= 2*lookup))
	return nil
}

// runIndexed runs the program indexed once.
func (b *bench) runIndexed(ctx context.Context, rows int, flags ...string) (f figures.Figures, err error) {
	b.runs++
	id := fmt.Sprint("indexed", b.runs)
	b.logf("%d rows %v", rows, flags)
	data := filepath.Join(b.dir, id)
	argv := append([]string{filepath.Join(b.bin, "bench-indexed"), "-id", id, "-broker", b.nodes[rig.Bundled].Addr, "-data", data, "-rows", strconv.Itoa(rows)}, flags...)
	if b.profs != "" {
		argv = append(argv, "-profile", filepath.Join(b.profs, id+".cpu"))
	}
	p, err := rig.Launch(ctx, data+".log", argv...)
	if err != nil {
		return f, err
	}
	line, err := p.Line()
	if err == nil {
		err = json.Unmarshal([]byte(line), &f)
	}
	return f, errors.Join(err, p.Stop(), os.RemoveAll(data))
}

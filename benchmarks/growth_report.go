// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// growthTarget is the highest acceptable factor between the costs of two consecutive sizes.
const growthTarget = 1.3

// A growthReport holds the results of the "growth" group.
type growthReport struct {
	backend string
	rows    []growthRow
}

// A growthRow is a dimension with the sizes that were measured, the smallest first.
type growthRow struct {
	dimension
	points []point
}

// A point is the repetitions of one size.
type point struct {
	size    int
	units   int      // of work in a repetition
	peak    int64    // bytes resident, in the cold repetition
	samples []sample // the cold one first
}

// counted returns the warm repetitions, the cheapest first, or the cold one if it is the only one.
func (p point) counted() []sample {
	warm := p.samples[min(1, len(p.samples)-1):]
	return slices.SortedFunc(slices.Values(warm), func(a, b sample) int { return cmp.Compare(a.app+a.broker, b.app+b.broker) })
}

// median returns the median of the counted repetitions; with an even number, the cheaper of the middle two.
func (p point) median() sample {
	all := p.counted()
	return all[(len(all)-1)/2]
}

// perUnit returns a repetition's time in ns per unit of work.
func (p point) perUnit(d time.Duration) float64 { return float64(d) / float64(p.units) }

func (p point) costOf(s sample) float64 { return p.perUnit(s.app + s.broker) }

func (p point) cost() float64 { return p.costOf(p.median()) }

func (p point) bytesPerItem() float64 { return float64(p.peak) / float64(p.size) }

// series formats one value per point, and the factors between consecutive points. Factors above the target are bold.
func (x growthRow) series(value func(point) float64) (values, factors string) {
	var all, steps []string
	for i, p := range x.points {
		all = append(all, figure(value(p)))
		if i == 0 {
			continue
		}
		factor, format := math.Round(100*value(p)/value(x.points[i-1]))/100, "%.2f"
		if factor > growthTarget {
			format = "**%.2f**"
		}
		steps = append(steps, fmt.Sprintf(format, factor))
	}
	return strings.Join(all, " / "), strings.Join(steps, " / ")
}

// figure formats a number with three significant digits, using k for thousands and M for millions.
func figure(v float64) string {
	switch {
	case v >= 999_500:
		return fmt.Sprintf("%.3g M", v/1e6)
	case v >= 999.5:
		return fmt.Sprintf("%.3g k", v/1e3)
	default:
		return fmt.Sprintf("%.3g", v)
	}
}

func (r *growthReport) configurations(b *strings.Builder) {
	b.WriteString("- Millrace on its own broker with `--flush os`, new processes for each size; keys, values and timestamps of the results were compared with the input before a figure counted\n")
	fmt.Fprintf(b, "- applications: state in %s, MemoryLimit 512 MiB, Go's collector as millrace.Main sets it, %d workers, commit interval %v, linger %v; %d partitions and values of %d B, unless those grow\n",
		r.backend, workers, commitInterval, linger, partitions, valueBytes)
}

func (r *report) growthTables(b *strings.Builder) {
	if r.growth != nil && len(r.growth.rows) > 0 {
		r.growth.factorTable(b)
		r.growth.pointTable(b)
	}
}

func (r *growthReport) factorTable(b *strings.Builder) {
	heading(b, fmt.Sprintf("Growth with each tenfold; factors above %g are bold", growthTarget),
		"| items | sizes | time per | ns of processor time | factors | bytes resident per item | factors |", "|---|---|---|---|---|---|---|")
	for _, x := range r.rows {
		if len(x.points) == 0 {
			continue
		}
		sizes, _ := x.series(func(p point) float64 { return float64(p.size) })
		times, slower := x.series(point.cost)
		bytes, larger := x.series(point.bytesPerItem)
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %s | %s |\n", x.title, sizes, x.per, times, slower, bytes, larger)
	}
	b.WriteString(`
- Time is that of application and broker, without the application's start. In the broker's rows it is the broker's alone.
- Memory is the peak of the application, or of the broker in its rows, divided by the size. It includes the process's fixed part, which lowers the factors of small sizes.
- Counts send every update on. Keys get 1.5 records each, windows about two. Suppress holds the same windows' counts until they close.
- A moving count window begins with each record of its key, so as many overlap as one has records.
- Long records pass through a map and a filter. Each step of a topology adds one to a number. The topics of a task get the records in turn, and are counted together.
- The producer holds 10,000 records at most, so more partitions mean shorter batches. One topic is fetched 100 times, each time over a new connection.
- With a reader, each request brings ten records for each partition, and the next follows when they are read.
- Of a consumer's idle partitions one gets records, one at a time. Each costs a produce, and a fetch in a session.
- The restart follows a record to each topic and a kill -9. Compaction drops half of the records of one partition.
- The third size of keys, suppress and compaction takes a minute or more each. It runs if the dimension is named, as in "growth keys", or with -all.

`)
}

func (r *growthReport) pointTable(b *strings.Builder) {
	heading(b, "Each size: ns per unit of work, the median of the warm repetitions, or the cold one where there are none",
		"| dimension | size | units of work | warm repetitions | application | broker | together, least - most | cold | by the clock | peak MiB |",
		"|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, x := range r.rows {
		for _, p := range x.points {
			all, mid := p.counted(), p.median()
			fmt.Fprintf(b, "| %s | %d | %d | %d | %s | %s | %s - %s | %s | %s | %d |\n", x.name, p.size, p.units, len(p.samples)-1,
				figure(p.perUnit(mid.app)), figure(p.perUnit(mid.broker)), figure(p.costOf(all[0])), figure(p.costOf(all[len(all)-1])),
				figure(p.costOf(p.samples[0])), figure(p.perUnit(mid.took)), p.peak>>20)
		}
	}
	b.WriteString("\n")
}

// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

const (
	// growthLimit is the default of -limit for the "growth" group.
	growthLimit = 8 * time.Minute
	// A size is repeated if its first repetition took less than repeatBelow, until the warm repetitions have taken
	// repeatFor.
	repeatBelow, repeatFor = 5 * time.Second, 1500 * time.Millisecond
)

// A dimension is a quantity that the "growth" group increases in tenfold steps. Each is a row of the report.
type dimension struct {
	name    string // on the command line
	title   string // what the size counts
	per     string // the unit of work, which the time is divided by
	least   int    // the first size
	scales  bool   // -scale shrinks the sizes instead of the number of records
	long    bool   // the third size takes a minute or more
	measure func(*trial, context.Context) error
}

// dimensions returns the dimensions in the order of measurement. The slowest is last, so that it is the one skipped
// when time runs out.
func dimensions() []dimension {
	return []dimension{
		{name: "keys", title: "keys of a count", per: "record", least: 100_000, scales: true, long: true, measure: application(manyKeys, counts)},
		{name: "length", title: "bytes of a record's value", per: "byte", least: 100, measure: application(longRecords, passed)},
		{name: "partitions", title: "partitions of an application", per: "record", least: 4, measure: (*trial).partitions},
		{name: "steps", title: "steps of a topology", per: "record and step", least: 3, measure: application(manySteps, stepped)},
		{name: "inputs", title: "topics that a task reads", per: "record", least: 2, measure: application(manyInputs, counts)},
		{name: "windows", title: "open windows", per: "record", least: 5000, scales: true, measure: application(openWindows, counts)},
		{name: "overlap", title: "records of a moving count window", per: "record", least: 10, measure: application(movingWindows, moved)},
		{name: "suppress", title: "rows waiting in Suppress", per: "record", least: 5000, scales: true, long: true, measure: application(waitingRows, finalCounts)},
		{name: "produce", title: "broker: partitions produced to", per: "record", least: 10, measure: (*trial).produce},
		{name: "follow", title: "broker: partitions with short batches and a reader", per: "record", least: 10, measure: (*trial).follow},
		{name: "fetch", title: "broker: consumers that fetch", per: "record", least: 1, measure: (*trial).fetch},
		{name: "idle", title: "broker: idle partitions of a consumer", per: "record", least: 20, measure: (*trial).idle},
		{name: "compaction", title: "broker: MB compacted", per: "record", least: 15, scales: true, long: true, measure: (*trial).compact},
		{name: "topics", title: "broker: topics at a restart", per: "topic", least: 100, scales: true, measure: (*trial).restart},
	}
}

func dimensionNames() string {
	var names []string
	for _, d := range dimensions() {
		names = append(names, d.name)
	}
	return strings.Join(names, " | ")
}

// chosenDimensions returns the named dimensions, or all if there are no names.
func chosenDimensions(names []string) ([]dimension, error) {
	all := dimensions()
	for _, name := range names {
		if !slices.ContainsFunc(all, func(d dimension) bool { return d.name == name }) {
			return nil, fmt.Errorf("growth has no dimension %q, only %s", name, dimensionNames())
		}
	}
	return slices.DeleteFunc(all, func(d dimension) bool { return len(names) > 0 && !slices.Contains(names, d.name) }), nil
}

// sizes returns the sizes to measure. A long dimension gets its third size only if it is named on the command line,
// with -all, or at a scale of 0.1 or less.
func (b *bench) sizes(d dimension) []int {
	n := d.least
	if d.scales {
		n = max(1, int(float64(n)*b.scale))
	}
	if d.long && !slices.Contains(b.only, d.name) && !b.long && b.scale > 0.1 {
		return []int{n, 10 * n}
	}
	return []int{n, 10 * n, 100 * n}
}

// wantsGrowth reports whether the arguments select the "growth" group.
func (b *bench) wantsGrowth() bool { return len(b.only) > 0 && b.only[0] == "growth" }

// growth measures each dimension at its sizes. If a size fails, it reports the failure and goes on to the next
// dimension.
func (b *bench) growth(ctx context.Context, r *report) error {
	r.growth = &growthReport{backend: b.backend}
	chosen, err := chosenDimensions(b.only[1:])
	if err != nil {
		return err
	}
	ctx, cancel := context.WithDeadline(ctx, b.begin.Add(b.limit))
	defer cancel()
	for _, d := range chosen {
		row, err := b.grow(ctx, d)
		r.growth.rows = append(r.growth.rows, row)
		switch {
		case err == nil:
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			b.leaveOut(r, fmt.Sprintf("%s from %d on", d.name, b.sizes(d)[len(row.points)]))
		case ctx.Err() != nil:
			return err
		default:
			b.logf("failed: %v", err)
			r.failed = append(r.failed, err)
		}
	}
	return nil
}

// grow measures the sizes of a dimension up to the first that fails.
func (b *bench) grow(ctx context.Context, d dimension) (growthRow, error) {
	row := growthRow{dimension: d}
	for _, size := range b.sizes(d) {
		t := &trial{bench: b, point: point{size: size}, name: fmt.Sprintf("%s-%d", d.name, size)}
		err := d.measure(t, ctx)
		if err = errors.Join(err, t.removeBroker()); err != nil {
			return row, fmt.Errorf("%s: %w", t.name, err)
		}
		row.points = append(row.points, t.point)
		b.logf("%s: %s ns per %s, %d MiB, %d repetitions", t.name, figure(t.cost()), d.per, t.peak>>20, len(t.samples))
	}
	return row, nil
}

// A trial measures one size of a dimension. It starts its own processes, so that other sizes do not affect their peak
// memory.
type trial struct {
	point
	bench  *bench
	name   string
	broker *ourMember
}

// records returns n scaled by -scale, but at least 1000.
func (t *trial) records(n int) int { return max(1000, int(float64(n)*t.bench.scale)) }

// startBroker replaces the trial's broker with an empty one. The broker serves metrics if metrics or -profiles is set.
func (t *trial) startBroker(ctx context.Context, metrics bool, flags ...string) error {
	if err := t.removeBroker(); err != nil {
		return err
	}
	free, err := kafkanode.FreeAddrs(2)
	if err != nil {
		return err
	}
	m := &ourMember{listen: free[0], metrics: free[1], dir: filepath.Join(t.bench.dir, t.name)}
	m.argv = append([]string{filepath.Join(t.bench.bin, "millrace"), "broker", "--data", m.dir, "--listen", m.listen, "--log-level", "warn", "--flush", "os"}, flags...)
	if metrics || t.bench.profs != "" {
		m.argv = append(m.argv, "--metrics", m.metrics, "--pprof")
	}
	t.broker = m
	return m.restart(ctx)
}

func (t *trial) removeBroker() error {
	if t.broker == nil {
		return nil
	}
	t.broker.kill()
	return os.RemoveAll(t.broker.dir)
}

// prefault prepares the system's memory for writing the given number of log bytes; see [ballast].
func (t *trial) prefault(bytes int) error {
	return prefault(filepath.Join(t.bench.dir, "touched"), bytes)
}

// repeat calls once for the cold repetition, then for as many warm repetitions as time allows. With -profiles it runs
// warm repetitions even after a slow cold one, because only those are profiled.
func (t *trial) repeat(once func(rep int) error) error {
	if err := once(0); err != nil {
		return err
	}
	b := t.bench
	if t.samples[0].took > repeatBelow && !b.long && b.profs == "" {
		return nil
	}
	for rep, begin := 1, time.Now(); rep <= b.warm && (b.long || time.Since(begin) < repeatFor); rep++ {
		if err := once(rep); err != nil {
			return err
		}
	}
	return nil
}

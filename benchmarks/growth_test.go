// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// costing returns a point of 1000 units whose repetitions cost the application so many ns per unit, and the broker 100.
func costing(size int, peak int64, ns ...time.Duration) point {
	p := point{size: size, units: 1000, peak: peak}
	for _, n := range ns {
		p.samples = append(p.samples, sample{app: 1000 * n, broker: 1000 * 100, took: 500 * n})
	}
	return p
}

func TestASizeCostsItsMedianWarmRepetitionOrElseItsColdOne(t *testing.T) {
	for want, p := range map[float64]point{
		300:  costing(1, 0, 900, 300, 100, 200),
		200:  costing(1, 0, 50, 300, 100),
		1000: costing(1, 0, 900),
	} {
		if got := p.cost(); got != want {
			t.Errorf("%v costs %g, want %g", p.samples, got, want)
		}
	}
}

func TestOnlyFactorsAboveTheTargetAreMarked(t *testing.T) {
	row := growthRow{points: []point{costing(1, 0, 900), costing(10, 0, 1200), costing(100, 0, 1603)}}
	values, factors := row.series(point.cost)
	if values != "1 k / 1.3 k / 1.7 k" || factors != "1.30 / **1.31**" {
		t.Errorf("series = %q, %q", values, factors)
	}
}

func TestGrowthMarkdownShowsTheSizesThatWereMeasured(t *testing.T) {
	all, err := chosenDimensions([]string{"length", "partitions", "keys"})
	if err != nil {
		t.Fatal(err)
	}
	r := &report{took: 4 * time.Minute, left: []string{"length from 1000 on", "partitions from 4 on"}, growth: &growthReport{backend: "rocksdb", rows: []growthRow{
		{all[0], []point{costing(100_000, 20<<20, 999, 400, 500, 300), costing(1_000_000, 400<<20, 1500, 900), costing(10_000_000, 600<<20, 1100)}},
		{all[1], []point{costing(100, 100<<20, 5, 4)}},
		{all[2], nil},
	}}}
	golden(t, "growth.md", r.markdown())
}

func TestDimensionsAreChosenByName(t *testing.T) {
	got, err := chosenDimensions([]string{"topics", "steps"})
	if err != nil || len(got) != 2 {
		t.Fatalf("%d dimensions, %v", len(got), err)
	}
	tenth := &bench{scale: 0.1}
	if steps, topics := tenth.sizes(got[0]), tenth.sizes(got[1]); !slices.Equal(steps, []int{3, 30, 300}) || !slices.Equal(topics, []int{10, 100, 1000}) {
		t.Errorf("at a tenth, steps are %v and topics %v", steps, topics)
	}
	if _, err := chosenDimensions([]string{"key"}); err == nil || !strings.Contains(err.Error(), "length | partitions") {
		t.Errorf("an unknown name: %v", err)
	}
}

func TestTenMillionKeysRunOnlyIfTheyAreAskedFor(t *testing.T) {
	for b, want := range map[*bench]int{
		{scale: 1, only: []string{"growth"}}:             1_000_000,
		{scale: 1, only: []string{"growth", "keys"}}:     10_000_000,
		{scale: 1, only: []string{"growth"}, long: true}: 10_000_000,
	} {
		if got := slices.Max(b.sizes(dimensions()[0])); got != want {
			t.Errorf("%v, -all=%t: %d keys at most, want %d", b.only, b.long, got, want)
		}
	}
}

func TestWindowsAreAsManyAsTheSizeSays(t *testing.T) {
	const size = 7000
	w := waitingRows(&trial{bench: &bench{scale: 0.001}, point: point{size: size}})
	updates, closed := count(w)
	if each := closed.records / 2; updates.records != w.records() || each < size*97/100 || each > size*103/100 {
		t.Errorf("%d updates of %d records, and twice %d windows", updates.records, w.records(), each)
	}
}

func TestAWrongOrMissingRecordFailsTheCheckOfASize(t *testing.T) {
	addr := smoke(t).nodes[ours].addr
	in := input{records: 100, keys: 10, every: 10, step: time.Millisecond}
	if err := load(t.Context(), addr, in); err != nil {
		t.Fatal(err)
	}
	x := &trial{broker: &ourMember{listen: addr}}
	longer, later, others := in, in, in
	longer.records, later.from, others.length = 101, time.Millisecond, 99
	for _, want := range []input{in, longer, later, others} {
		if err := x.check(t.Context(), func() digest { return unchanged(want) }, in.topic()); (err == nil) != (want == in) {
			t.Errorf("%+v: %v", want, err)
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"math"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // pools are empty after the second
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// heapPerRecord returns by how much the heap grows with each record, once a topology has settled.
func heapPerRecord(t *testing.T, keys int, build func(*processor.Topology, *kstream.KStream[string, string])) int64 {
	topology, in := processor.NewTopology("churn"), topic.Of[string, string]("in")
	build(topology, kstream.From(topology, in))
	d := testdriver.New(t, topology)
	const records = 30_000
	var heap [2]int64
	for half := range heap {
		for n := half * records; n < (half+1)*records; n++ {
			d.Pipe(in, processor.Record[string, string]{Key: strconv.Itoa(n % keys), Value: "v", Timestamp: int64(n + 1)})
		}
		heap[half] = liveHeap()
	}
	return (heap[1] - heap[0]) / records
}

func TestRowsThatHaveGoneTakeNoMemoryBeforeACommit(t *testing.T) {
	type stream = *kstream.KStream[string, string]
	first, all := func(a, _ string) string { return a }, func(string) bool { return true }
	driver := heapPerRecord(t, math.MaxInt, func(_ *processor.Topology, s stream) { s.Filter(func(_, _ string) bool { return false }) })
	for name, build := range map[string]func(*processor.Topology, stream){
		"Expire and Suppress": func(_ *processor.Topology, s stream) {
			s.GroupByKey().Reduce("rows", first, ktable.Expire(ms(50))).Suppress("calm", ktable.UntilTimeLimit(ms(100)))
		},
		"OrAfter": func(_ *processor.Topology, s stream) {
			s.GroupByKey().CountWindows(window.Count(10).OrAfter(ms(50))).Reduce("windows", first)
		},
		"Grace": func(topology *processor.Topology, s stream) {
			table := ktable.FromWith(topology, "table", topic.Of[string, string]("table"), ktable.Versioned(time.Hour))
			s.JoinTable(table, first, kstream.Named("join"), kstream.Grace(ms(50)))
		},
		"a pattern": func(_ *processor.Topology, s stream) {
			twice := cep.Begin("a", all).Next("b", all).Within(ms(50))
			cep.Detect(s.GroupByKey(), "twice", twice, func(cep.Match[string]) string { return "" }, cep.Lateness(ms(50)))
		},
	} {
		keys := math.MaxInt
		if name == "Grace" { // its table would cache that it lacks each key
			keys = 1
		}
		if each := heapPerRecord(t, keys, build) - driver; each > 40 {
			t.Errorf("%s: each record leaves %d bytes", name, each)
		}
	}
}

func TestRecordsThatALeftJoinHasGivenUpTakeNoMoreMemoryThanInAnInnerJoin(t *testing.T) {
	other := topic.Of[string, string]("other")
	inner := heapPerRecord(t, math.MaxInt, func(topology *processor.Topology, s *kstream.KStream[string, string]) {
		s.Join("join", kstream.From(topology, other), within(10, 10, 0), func(v, _ string) string { return v })
	})
	left := heapPerRecord(t, math.MaxInt, func(topology *processor.Topology, s *kstream.KStream[string, string]) {
		s.LeftJoin("join", kstream.From(topology, other), within(10, 10, 0), func(v string, _ opt.V[string]) string { return v })
	})
	if left-inner > 100 {
		t.Errorf("each record leaves %d bytes, and %d in an inner join", left, inner)
	}
}

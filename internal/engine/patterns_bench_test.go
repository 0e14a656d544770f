// SPDX-License-Identifier: Apache-2.0

//go:build unix

package engine_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state/rocksdb"
	"github.com/millrace/millrace/topic"
)

// A tick is an event.
type tick struct {
	id    int64
	kind  byte // a to e
	value float64
}

type tickKey [10]byte // k000000042

var (
	tickKeys = serde.Serde[tickKey]{
		Name:   "tick key",
		Append: func(dst []byte, k tickKey) ([]byte, error) { return append(dst, k[:]...), nil },
		Decode: func(src []byte) (k tickKey, err error) {
			if copy(k[:], src) != len(k) {
				err = errors.New("a key is too short")
			}
			return k, err
		},
	}
	tickValues = serde.Serde[tick]{
		Name: "tick",
		Append: func(dst []byte, v tick) ([]byte, error) {
			dst = binary.LittleEndian.AppendUint64(append(dst, v.kind), uint64(v.id))
			return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v.value)), nil
		},
		Decode: func(src []byte) (tick, error) {
			if len(src) != 17 {
				return tick{}, errors.New("an event has another length")
			}
			return tick{
				kind: src[0], id: int64(binary.LittleEndian.Uint64(src[1:])), value: math.Float64frombits(binary.LittleEndian.Uint64(src[9:])),
			}, nil
		},
	}
)

// mix is the last step of splitmix64.
func mix(z uint64) uint64 {
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}

// draw is the n-th random number, from 0 to 2^31-1.
func draw(n int) int { return int(mix(42+uint64(n+1)*0x9E3779B97F4A7C15) >> 33) }

// ticks are the first n events over so many keys; dense: no kind is rare.
func ticks(n, keys int, dense bool) []plan.Raw {
	all := make([]plan.Raw, n)
	data := make([]byte, 0, n*27)
	for i := range all {
		kind, r := byte('e'), draw(3*i+1)%1000
		if dense {
			kind = "abcde"[r/200]
		} else if r < 300 {
			kind = "abcd"[r/75]
		}
		begin := len(data)
		data = fmt.Appendf(data, "k%09d", draw(3*i)%keys)
		value := len(data)
		data, _ = tickValues.Append(data, tick{int64(i), kind, float64(draw(3*i+2) % 10000)})
		all[i] = plan.Raw{Key: data[begin:value:value], Value: data[value:len(data):len(data)], Timestamp: int64(1000 + i/10), Epoch: 1}
	}
	return all
}

func of(kind byte) func(tick) bool { return func(t tick) bool { return t.kind == kind } }

// rising is a b that is above the last one, or above a.
func rising(t tick, m cep.Match[tick]) bool {
	last, ok := m.Last("b")
	if !ok {
		last, _ = m.Last("a")
	}
	return t.value > last.value
}

var tickPatterns = map[string]cep.Pattern[tick]{
	"SEQ":    cep.Begin("a", of('a')).FollowedBy("b", of('b')).FollowedBy("c", of('c')).Within(10 * time.Second),
	"KLEENE": cep.Begin("a", of('a')).FollowedBy("b", of('b')).OneOrMore().FollowedBy("c", of('c')).Within(10 * time.Second).AfterMatch(cep.SkipPastLast),
	"NEG":    cep.Begin("a", of('a')).NotFollowedBy("d", of('d')).FollowedBy("c", of('c')).Within(10 * time.Second),
	"STRICT": cep.Begin("a", of('a')).Next("b", of('b')).Next("c", of('c')).Unbounded(),
	"ITER":   cep.Begin("a", of('a')).FollowedBy("b", of('b')).With(rising).Times(3).Within(10 * time.Second),
}

// A tally is what matches add up to.
type tally struct{ matches, sum atomic.Uint64 }

func (t *tally) String() string { return fmt.Sprintf("%d %016x", t.matches.Load(), t.sum.Load()) }

// add adds matches up.
func (t *tally) add(matches *kstream.KStream[tickKey, uint64]) {
	matches.Foreach(func(r processor.Record[tickKey, uint64]) {
		t.matches.Add(1)
		t.sum.Add(r.Value)
	})
}

// hashOf is that of a match's events.
func hashOf(m cep.Match[tick]) uint64 {
	h := uint64(0)
	for _, e := range m.All() {
		h = h*1000003 + uint64(e.id) + 1
	}
	return mix(h)
}

// detecting finds the matches of a pattern.
func detecting(pattern string) func(*processor.Topology, *tally) {
	return func(top *processor.Topology, t *tally) {
		in := kstream.From(top, topic.Of[tickKey, tick]("in").Keys(tickKeys).Values(tickValues))
		t.add(cep.Detect(in.GroupByKey(), "found", tickPatterns[pattern], hashOf, cep.Lateness(0)))
	}
}

// wantedTallies are the number of matches in the first n events, and the sum of their hashes.
var wantedTallies = map[string]string{
	"SEQ/keys=100000/dense=false/n=20000":    "0 0000000000000000",
	"KLEENE/keys=100000/dense=false/n=20000": "0 0000000000000000",
	"NEG/keys=100000/dense=false/n=20000":    "9 c34e332af1de9a87",
	"STRICT/keys=100000/dense=false/n=20000": "0 0000000000000000",
	"ITER/keys=100000/dense=false/n=20000":   "0 0000000000000000",
	"SEQ/keys=100000/dense=true/n=20000":     "2 85d764753868a711",
	"KLEENE/keys=100000/dense=true/n=20000":  "2 85d764753868a711",
	"NEG/keys=100000/dense=true/n=20000":     "80 5abfb3ece22120ab",
	"STRICT/keys=100000/dense=true/n=20000":  "2 85d764753868a711",
	"ITER/keys=100000/dense=true/n=20000":    "0 0000000000000000",
	"SEQ/keys=1000/dense=false/n=150000":     "9116 d04c447da2250783",
	"KLEENE/keys=1000/dense=false/n=150000":  "3365 2438ea2288864678",
	"NEG/keys=1000/dense=false/n=150000":     "5290 4362242c62b6aff5",
	"STRICT/keys=1000/dense=false/n=150000":  "66 9324567890b8cfd0",
	"ITER/keys=1000/dense=false/n=150000":    "1508 398980bb114c1d29",
	"SEQ/keys=1000/dense=true/n=150000":      "27777 4f37f5e5a84e9f13",
	"KLEENE/keys=1000/dense=true/n=150000":   "9700 5adbca03312e7aca",
	"NEG/keys=1000/dense=true/n=150000":      "14505 af0ce78d7fa64720",
	"STRICT/keys=1000/dense=true/n=150000":   "1192 042b0570837b3219",
	"ITER/keys=1000/dense=true/n=150000":     "10460 35fae8caac8ee00a",
}

func TestPatternsOfTheBenchmark(t *testing.T) {
	testkit.Sequential(t)
	for name, want := range wantedTallies {
		t.Run(name, func(t *testing.T) {
			var keys, n int
			var dense bool
			pattern, rest, _ := strings.Cut(name, "/")
			if _, err := fmt.Sscanf(rest, "keys=%d/dense=%t/n=%d", &keys, &dense, &n); err != nil {
				t.Fatal(err)
			}
			var got tally
			build := func(top *processor.Topology) { detecting(pattern)(top, &got) }
			startFeed(t, build, feedOf(ticks(n, keys, dense)), 100*time.Millisecond, nil).bring()
			if got.String() != want {
				t.Errorf("found %s, want %s", &got, want)
			}
		})
	}
}

// BenchmarkPatterns finds patterns with the whole engine, fed from memory.
func BenchmarkPatterns(b *testing.B) {
	type of struct {
		keys   int
		dense  bool
		stores string
		events int
	}
	all := []of{{100_000, false, "memory", 1_000_000}, {1000, true, "memory", 1_000_000}}
	if rocksdb.Built {
		all = append(all, of{100_000, false, "rocksdb", 20_000}, of{1000, true, "rocksdb", 20_000})
	}
	for _, pattern := range []string{"SEQ", "KLEENE", "NEG", "STRICT", "ITER"} {
		for _, of := range all {
			if pattern == "ITER" && of.dense { // which takes Flink minutes
				of.events = min(of.events, 300_000)
			}
			name := fmt.Sprintf("pattern=%s/keys=%d/dense=%v/stores=%s/events=%d", pattern, of.keys, of.dense, of.stores, of.events)
			b.Run(name, func(b *testing.B) {
				t := measurePatterns(b, ticks(of.events, of.keys, of.dense), detecting(pattern), func() statestore.Backend {
					if of.stores == "rocksdb" {
						return statestore.BackendOf(rocksdb.At(b.TempDir()))
					}
					return statestore.Memory()
				})
				b.Logf("found %s: %s", name, t)
			})
		}
	}
}

// BenchmarkManyPatterns has events that concern none of the rules, which are made of twenty conditions.
func BenchmarkManyPatterns(b *testing.B) {
	conditions := cep.Conditions[tick]{}
	for i := range 20 {
		least := float64(10_000 + i)
		conditions[fmt.Sprint("c", i)] = cep.If(func(t tick) bool { return t.value >= least })
	}
	for _, rules := range []int{1, 100} {
		all := cep.Patterns[tick]{}
		for i := range rules {
			text := fmt.Sprintf("c%d -> c%d{%d} within 10s", i%20, (i+7)%20, 1+i/20)
			p, err := cep.Parse(text, conditions)
			if err != nil {
				b.Fatal(err)
			}
			all[text] = p
		}
		b.Run(fmt.Sprintf("rules=%d", rules), func(b *testing.B) {
			measurePatterns(b, ticks(1_000_000, 1000, true), func(top *processor.Topology, t *tally) {
				in := kstream.From(top, topic.Of[tickKey, tick]("in").Keys(tickKeys).Values(tickValues))
				t.add(cep.DetectAll(in.GroupByKey(), "found", all, hashOf, cep.Lateness(0)))
			}, statestore.Memory)
		})
	}
}

// measurePatterns tells what an event costs, and gives the matches.
func measurePatterns(b *testing.B, events []plan.Raw, build func(*processor.Topology, *tally), stores func() statestore.Backend) *tally {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // as millrace.Main does
	var took time.Duration
	var mallocs uint64
	var t *tally
	for b.Loop() {
		t = &tally{}
		f := startFeed(b, func(top *processor.Topology) { build(top, t) }, feedOf(events), time.Second, stores())
		waitFor(b, "all tasks run", func() bool { return f.app.Load().Progress().State == engine.Running })
		runtime.GC() // what making the events has left is none of the engine's
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		began := processorTime(b)
		f.bring()
		took += processorTime(b) - began
		runtime.ReadMemStats(&after)
		mallocs += after.Mallocs - before.Mallocs
	}
	n := float64(b.N * len(events))
	b.ReportMetric(float64(took.Nanoseconds())/n, "cpu-ns/record")
	b.ReportMetric(float64(mallocs)/n, "allocs/record")
	return t
}

// feedOf has events that it brings once, each in the partition of its key.
func feedOf(events []plan.Raw) *feed {
	f := newFeed(0)
	for _, s := range f.owned {
		s.once = make([]plan.Raw, 0, len(events)/feedPartitions*5/4)
	}
	for _, e := range events {
		s := f.owned[kafkaio.Partition{Topic: "in", Num: kafkaio.PartitionFor(e.Key, feedPartitions)}]
		s.once = append(s.once, e)
	}
	return f
}

// bring brings the events, and waits for the commit of the last.
func (f *feed) bring() {
	f.mu.Lock()
	for _, s := range f.owned {
		s.end = int64(len(s.once))
		f.total += s.end
	}
	f.mu.Unlock()
	f.run(0)
}

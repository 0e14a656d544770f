// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// All sleeps in this file are on the clock of the bubble.

// arrivals are the records that reach an operator behind a repartition topic, all in one task.
type arrivals struct {
	mu      sync.Mutex
	times   []int64
	headers int
	waits   []time.Duration // since their timestamps
}

func (a *arrivals) after(in texts) {
	in.SelectKey(func(_, _ string) string { return "all" }).Repartition("by").
		Process("seen", func(_ *processor.Context[string, string], r processor.Record[string, string]) error {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.times, a.headers = append(a.times, r.Timestamp), a.headers+len(r.Headers)
			a.waits = append(a.waits, time.Since(time.UnixMilli(r.Timestamp)))
			return nil
		})
}

func (a *arrivals) plan(t *testing.T) *plan.Plan {
	return defined(t, func(top *processor.Topology) { a.after(kstream.From(top, plain("in"))) })
}

func (a *arrivals) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.times)
}

func (a *arrivals) expectInOrder(t *testing.T, n int) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if sorted := slices.IsSorted(a.times); len(a.times) != n || !sorted || a.headers > 0 {
		t.Errorf("%d records with %d headers, in order: %t; want %d in order, without headers", len(a.times), a.headers, sorted, n)
	}
}

// oldBacklog writes records that are a second apart into the partitions of topic in, in turns. Their keys name the partitions.
func oldBacklog(c *kafkaiotest.Cluster, partitions, n, size int) {
	began := time.Now().Add(-72 * time.Hour).UnixMilli()
	for i := range n {
		c.Append("in", int32(i%partitions), plan.Raw{Key: fmt.Append(nil, i%partitions), Value: make([]byte, size), Timestamp: began + int64(i)*1000})
	}
}

// slowIn delays the records of one partition.
func slowIn(in texts, partition string, d time.Duration) texts {
	return in.Peek(func(r processor.Record[string, string]) {
		if r.Key == partition {
			time.Sleep(d)
		}
	})
}

func TestABacklogCrossesARepartitionTopicInTheOrderOfTime(t *testing.T) {
	call := func(_ context.Context, key, v string) (string, error) {
		time.Sleep(time.Duration(key[0]-'0') * 5 * time.Millisecond)
		return v, nil
	}
	twice := func(v string) []string { return []string{v, v} }
	for name, tt := range map[string]struct {
		steps  func(in texts) texts
		copies int
	}{
		"one hop": {func(in texts) texts { return in }, 1},
		"three hops": {func(in texts) texts {
			return in.Repartition("one", kstream.Partitions(3)).Repartition("two", kstream.Partitions(7))
		}, 1},
		"calls":             {func(in texts) texts { return in.MapValuesAsync(16, call) }, 1},
		"calls between two": {func(in texts) texts { return in.Repartition("one").FlatMapValues(twice).MapValuesAsync(16, call) }, 2},
		"a diamond": {func(in texts) texts {
			return in.Repartition("left", kstream.Partitions(2)).Merge(in.Repartition("far").Repartition("right"))
		}, 2},
		"a writer that filters all": {func(in texts) texts {
			return in.Filter(func(key, _ string) bool { return key < "2" }).FlatMapValues(twice)
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, got := cluster(4), new(arrivals)
				oldBacklog(c, 4, 2000, 1)
				for range 2 {
					app(t, c, defined(t, func(top *processor.Topology) {
						got.after(tt.steps(slowIn(kstream.From(top, plain("in")), "1", 5*time.Millisecond)))
					}))
				}
				time.Sleep(time.Minute)
				got.expectInOrder(t, 2000*tt.copies)
			})
		})
	}
}

func TestAHopBackIntoItsOwnTaskKeepsItsOrderAndHoldsNoInputUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, got := cluster(4), new(arrivals)
		oldBacklog(c, 4, 2000, 1)
		app(t, c, defined(t, func(top *processor.Topology) {
			in := slowIn(kstream.From(top, plain("in")), "1", 5*time.Millisecond)
			back := in.SelectKey(func(_, _ string) string { return "all" }).Repartition("back", kstream.Partitions(4))
			got.after(back)
			back.Merge(in).To(plain("out"))
		}))
		time.Sleep(time.Minute)
		if got.expectInOrder(t, 2000); len(c.Records(kafkaio.Partition{Topic: "out"})) != 4000 {
			t.Errorf("%d merged records, want 4000", len(c.Records(kafkaio.Partition{Topic: "out"})))
		}
	})
}

// The lanes are real here, and their batches overtake each other.
func TestABacklogOnBrokersCrossesARepartitionTopicInTheOrderOfTime(t *testing.T) {
	b, got := bundled(t, broker.Config{}), new(arrivals)
	b.create(t, 4, "in")
	var recs []*kgo.Record
	for i, began := 0, time.Now().Add(-time.Hour); i < 40_000; i++ {
		recs = append(recs, &kgo.Record{Topic: "in", Partition: int32(i % 3), Key: []byte("k"), Value: []byte("v"), Timestamp: began.Add(time.Duration(i) * time.Millisecond)})
	}
	if err := b.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), recs...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	(&process{b: b}).start(t, got.plan(t))
	waitFor(t, "all is through", func() bool { return got.count() >= len(recs) })
	got.expectInOrder(t, len(recs))
}

func TestRecordsThatWaitForASlowWriterStayWithinTheMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, records = 16 << 20, 8000
		c, got := cluster(4), new(arrivals)
		oldBacklog(c, 4, records, 4000)
		a := app(t, c, defined(t, func(top *processor.Topology) {
			got.after(kstream.From(top, plain("in")).MapValuesAsync(1, func(_ context.Context, key, v string) (string, error) {
				if key == "1" {
					time.Sleep(10 * time.Millisecond)
				}
				return v, nil
			}))
		}), func(cfg *engine.Config) { cfg.MemoryLimit = limit })
		var queued, disk int64
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			m := a.Progress().Memory
			queued, disk = max(queued, m.Queued), max(disk, m.WaitingOnDisk)
		}
		got.expectInOrder(t, records)
		if m := a.Progress().Memory; queued > limit/4 || disk < limit/2 || m.Queued+m.WaitingOnDisk > 0 {
			t.Errorf("up to %d bytes have waited in memory and %d on disk; %d and %d are left", queued, disk, m.Queued, m.WaitingOnDisk)
		}
	})
}

func TestWhatAStepKeepsOfARecordOutlivesTheBufferOfItsHop(t *testing.T) {
	view := func(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
	uncopied := serde.String
	uncopied.Decode = func(src []byte) (string, error) { return view(src), nil }
	for name, build := range map[string]func(top *processor.Topology, keep func(string)){
		"a value that its serde has not copied": func(top *processor.Topology, keep func(string)) {
			kstream.From(top, plain("in").Values(uncopied)).Repartition("by").
				Filter(func(_, v string) bool { keep(v); return false }).
				GroupByKey().Reduce("last", func(_, v string) string { return v })
		},
		"a header": func(top *processor.Topology, keep func(string)) {
			kstream.From(top, plain("in")).Repartition("by").
				FilterWithHeaders(func(_, _ string, h processor.Headers) bool { keep(view(h[0].Value)); return false }).
				GroupByKey().Reduce("last", func(_, v string) string { return v })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const records = 3000
				c, kept := cluster(1), make(chan string, records)
				for i := range records {
					text := fmt.Append(nil, i)
					c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: text, Headers: []plan.Header{{Key: "h", Value: text}}, Timestamp: time.Now().UnixMilli()})
				}
				app(t, c, defined(t, func(top *processor.Topology) { build(top, func(s string) { kept <- s }) }))
				time.Sleep(time.Minute)
				if len(kept) != records {
					t.Fatalf("%d of %d records have come", len(kept), records)
				}
				for i := range records {
					if got := <-kept; got != fmt.Sprint(i) {
						t.Fatalf("record %d has become %q", i, got)
					}
				}
			})
		})
	}
}

// flow writes a record to each partition every so often, for ten seconds. at gives its timestamp.
func flow(c *kafkaiotest.Cluster, every time.Duration, partitions int32, at func(partition int32) time.Time) (n int) {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
		for p := range partitions {
			c.Append("in", p, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: at(p).UnixMilli()})
			time.Sleep(every)
			n++
		}
	}
	return n
}

func TestASteadyFlowWaitsLittleForItsTurn(t *testing.T) {
	testkit.Repetitive(t)
	for name, tt := range map[string]struct {
		every time.Duration
		busy  int32
	}{"dense": {time.Millisecond, 4}, "idle partitions": {time.Millisecond, 2}, "sparse": {337 * time.Millisecond, 4}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, got := cluster(4), new(arrivals)
				app(t, c, got.plan(t), func(cfg *engine.Config) { cfg.CommitInterval = 0 })
				time.Sleep(time.Second)
				n := flow(c, tt.every, tt.busy, func(int32) time.Time { return time.Now() })
				time.Sleep(time.Second)
				got.expectInOrder(t, n)
				if slices.Sort(got.waits); got.waits[n/2] > 250*time.Millisecond || got.waits[n-1] > 400*time.Millisecond {
					t.Errorf("on the simulated clock records take %v in the median, and up to %v", got.waits[n/2], got.waits[n-1])
				}
			})
		})
	}
}

func TestASteadyFlowStarvesNoPartition(t *testing.T) {
	for name, at := range map[string]func(p int32) time.Time{
		"a clock is a year ahead": func(p int32) time.Time { return time.Now().AddDate(int(p/3), 0, 0) },
		"all times are equal":     func(int32) time.Time { return time.UnixMilli(1) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, got := cluster(4), new(arrivals)
				app(t, c, got.plan(t))
				if n := flow(c, time.Millisecond, 4, at); got.count() < n*9/10 {
					t.Errorf("%d of %d records have arrived while the flow goes on", got.count(), n)
				}
			})
		})
	}
}

func TestAPausedInstanceHoldsTimeBackAndIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, got, log := cluster(4), new(arrivals), new(logBuffer)
		apps := []*engine.App{app(t, c, got.plan(t), log.into), app(t, c, got.plan(t), log.into)}
		time.Sleep(time.Minute)
		reads := func(task engine.TaskProgress) bool {
			return task.ID == assign.TaskID{Sub: "app-by-repartition", Partition: kafkaio.PartitionFor([]byte("all"), 4)}
		}
		if !slices.ContainsFunc(apps[0].Progress().Tasks, reads) {
			slices.Reverse(apps)
		}
		apps[1].Pause()
		oldBacklog(c, 4, 400, 1)
		time.Sleep(time.Minute)
		marks := apps[0].Progress().Watermarks
		if len(marks) != 1 || got.count() > 0 || marks[0].Stalled < 50*time.Second || log.count("held_by=in-") == 0 {
			t.Fatalf("%d records have gone on; the watermarks are %+v", got.count(), marks)
		}
		if !slices.ContainsFunc(apps[1].Progress().Tasks, func(task engine.TaskProgress) bool {
			return task.ID == assign.TaskID{Sub: marks[0].HeldBy.Topic, Partition: marks[0].HeldBy.Num}
		}) {
			t.Errorf("%s is said to hold time back, and is not of the paused instance", marks[0].HeldBy)
		}
		apps[1].Resume()
		time.Sleep(time.Second)
		got.expectInOrder(t, 400)
	})
}

func TestOffsetsWithoutRecordsHoldNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, got := cluster(4), new(arrivals)
		deleted, markers := kafkaio.Partition{Topic: "in", Num: 2}, kafkaio.Partition{Topic: "in", Num: 3}
		c.Skip(deleted, 3)
		c.DeleteBefore(deleted, 3)
		app(t, c, got.plan(t))
		time.Sleep(time.Second)
		c.Skip(markers, 3)
		oldBacklog(c, 2, 30, 1)
		time.Sleep(5 * time.Second)
		got.expectInOrder(t, 30)
	})
}

func TestRecordsBehindALostEndOfTheRepartitionTopicAreNotTakenForProcessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, got, p := cluster(1), new(arrivals), kafkaio.Partition{Topic: "app-by-repartition"}
		oldBacklog(c, 1, 100, 1)
		a := app(t, c, got.plan(t), func(cfg *engine.Config) { cfg.PurgeInterval = time.Hour })
		time.Sleep(5 * time.Second)
		c.Truncate(p, 50)
		time.Sleep(5 * time.Second)
		oldBacklog(c, 1, 10, 1)
		if time.Sleep(5 * time.Second); got.count() != 110 {
			t.Errorf("%d records have arrived, want 110; error: %v", got.count(), a.Err())
		}
	})
}

func TestOnlyRecordsThatWaitCostRequestsForWatermarks(t *testing.T) {
	for name, tt := range map[string]struct {
		plan  func(t *testing.T) *plan.Plan
		asked bool
	}{"an operator that needs order": {new(arrivals).plan, true}, "a count": {countedTwice, false}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(4)
				var rounds atomic.Int64
				c.Fault(func(step string, _ kafkaio.Partition) error {
					if step == "high watermarks" {
						rounds.Add(1)
					}
					return nil
				})
				fill(c, 100)
				a := app(t, c, tt.plan(t))
				time.Sleep(time.Second)
				busy := rounds.Load()
				if time.Sleep(time.Minute); busy > 0 != tt.asked || rounds.Load() != busy || a.Progress().Records != 200 {
					t.Errorf("%d rounds for %d records, and %d more when idle", busy, a.Progress().Records, rounds.Load()-busy)
				}
			})
		})
	}
}

// The first version stops while a writer holds time back, so the reader has processed records beyond its committed offset.
func TestAVersionThatNeedsNoOrderTakesEachRecordOnceAndWithoutItsStamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, got := cluster(2), new(arrivals)
		oldBacklog(c, 2, 2000, 1)
		a := app(t, c, defined(t, func(top *processor.Topology) {
			got.after(slowIn(kstream.From(top, plain("in")), "1", 5*time.Millisecond))
		}))
		time.Sleep(2 * time.Second)
		if err := closeApp(a); err != nil || got.count() == 0 || got.count() == 2000 {
			t.Fatalf("%d records have arrived; error: %v", got.count(), err)
		}
		app(t, c, defined(t, func(top *processor.Topology) {
			kstream.From(top, plain("in")).SelectKey(func(_, _ string) string { return "all" }).Repartition("by").To(plain("out"))
		}))
		time.Sleep(time.Minute)
		for _, r := range c.Records(kafkaio.Partition{Topic: "out"}) {
			got.times, got.headers = append(got.times, r.Timestamp), got.headers+len(r.Headers)
		}
		slices.Sort(got.times)
		got.expectInOrder(t, 2000)
		if n := len(slices.Compact(got.times)); n != 2000 {
			t.Errorf("%d different records, want 2000", n)
		}
	})
}

func TestUnreadRecordsLoseTheirStampsInAVersionThatNeedsNoOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, own := cluster(1), plan.Header{Key: "own", Value: []byte("header")}
		c.Create("app-by-repartition", 1, map[string]string{"retention.ms": "-1"})
		stamp := plan.Header{Key: order.Header, Value: new(order.Stamp).Append(nil, 0)}
		c.Append("app-by-repartition", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Headers: []plan.Header{own, stamp}})
		app(t, c, defined(t, func(top *processor.Topology) { kstream.From(top, plain("in")).Repartition("by").To(plain("out")) }))
		time.Sleep(time.Second)
		if out := c.Records(kafkaio.Partition{Topic: "out"}); len(out) != 1 || len(out[0].Headers) != 1 || out[0].Headers[0].Key != own.Key {
			t.Errorf("the results are %v, want one with its own header", out)
		}
	})
}

// withOlder has a member of a release without hops until a time.
type withOlder struct {
	kafkaio.Cluster
	until time.Time
}

func (c withOlder) Members(context.Context) (members []assign.Member, _ error) {
	if time.Now().Before(c.until) {
		members = append(members, assign.Member{ID: "old-1"})
	}
	return members, nil
}

func TestATopologyWithHopsDoesNotRunBesideAnOlderRelease(t *testing.T) {
	for stays, want := range map[time.Duration]error{45 * time.Second: nil, time.Hour: engine.ErrOlderInstances} {
		synctest.Test(t, func(t *testing.T) {
			c, got := cluster(1), new(arrivals)
			oldBacklog(c, 1, 1, 1)
			a := app(t, c, got.plan(t), func(cfg *engine.Config) {
				cfg.Connect = func(lc kafkaio.Config) (kafkaio.Cluster, error) {
					k, err := c.Connect(lc)
					return withOlder{k, time.Now().Add(stays)}, err
				}
			})
			time.Sleep(40 * time.Second)
			early := got.count()
			time.Sleep(time.Minute)
			if err := a.Err(); !errors.Is(err, want) || early > 0 || (got.count() == 1) != (want == nil) || err != nil && !strings.Contains(err.Error(), "old-1") {
				t.Errorf("beside a member that stays for %v: %d records at first, then %d; error: %v", stays, early, got.count(), err)
			}
		})
	}
}

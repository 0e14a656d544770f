// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// All sleeps in this file are on the clock of the bubble.

// A trickle is four workers that count the records of four partitions behind a repartition topic.
type trickle struct {
	*engine.App
	c    *kafkaiotest.Cluster
	log  logBuffer
	want map[string]int64
	sent int
}

func startTrickle(t *testing.T, steps func(texts) texts, with ...func(*engine.Config)) *trickle {
	f := &trickle{c: cluster(4), want: map[string]int64{}}
	with = append([]func(*engine.Config){f.log.into, func(cfg *engine.Config) { cfg.Workers, cfg.ShareWorkers = 4, true }}, with...)
	f.App = app(t, f.c, defined(t, func(top *processor.Topology) {
		steps(kstream.From(top, plain("in"))).GroupBy("by", func(k, _ string) string { return k }).Count("n").To(topic.Of[string, int64]("out"))
	}), with...)
	return f
}

func noSteps(in texts) texts { return in }

// sleepsAsTold has a record whose value is a duration take so long.
func sleepsAsTold(in texts) texts {
	return in.Peek(func(r processor.Record[string, string]) {
		d, _ := time.ParseDuration(r.Value)
		time.Sleep(d)
	})
}

func (f *trickle) add(n int, value string) {
	for range n {
		key := strconv.Itoa(f.sent % 16)
		f.c.Append("in", int32(f.sent%4), plan.Raw{Key: []byte(key), Value: []byte(value), Timestamp: time.Now().UnixMilli()})
		f.want[key]++
		f.sent++
	}
}

// flow adds 200 records per second.
func (f *trickle) flow(d time.Duration, value string) {
	for range d / (5 * time.Millisecond) {
		f.add(1, value)
		time.Sleep(5 * time.Millisecond)
	}
}

func (f *trickle) expectWorkers(t *testing.T, when string, want int) {
	t.Helper()
	if got := f.Progress().Workers; got != want {
		t.Fatalf("%s %d workers have tasks, want %d", when, got, want)
	}
}

func (f *trickle) expectCounts(t *testing.T) {
	t.Helper()
	time.Sleep(time.Minute)
	if got := folded(f.c, "out"); !maps.Equal(f.want, got) {
		t.Errorf("the counts are %v, want %v", got, f.want)
	}
}

func TestTasksShareWorkersWhileTheLoadIsLight(t *testing.T) {
	for name, tt := range map[string]struct {
		load  func(*trickle)
		cause string
	}{
		"a backlog":     {func(f *trickle) { f.add(400, "1ms"); time.Sleep(200 * time.Millisecond) }, "does not keep up"},
		"a slow record": {func(f *trickle) { f.add(1, "150ms"); time.Sleep(200 * time.Millisecond) }, "does not keep up"},
		"steady work":   {func(f *trickle) { f.flow(3*time.Second, "3ms") }, "half of the time"},
		"commits that keep records waiting": {func(f *trickle) {
			f.c.Fault(func(step string, _ kafkaio.Partition) error {
				if step == "commit" {
					time.Sleep(300 * time.Millisecond)
				}
				return nil
			})
			f.flow(time.Second, "")
			f.c.Fault(nil)
			time.Sleep(time.Minute)
		}, "does not keep up"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := startTrickle(t, sleepsAsTold, func(cfg *engine.Config) { cfg.OpenBytes = 4 })
				time.Sleep(time.Minute)
				f.expectWorkers(t, "without records", 4)
				f.flow(5*time.Second, "")
				f.expectWorkers(t, "under a light load", 1)
				time.Sleep(time.Minute)
				f.expectWorkers(t, "after a pause in the data", 1)
				f.Pause()
				f.flow(50*time.Millisecond, "")
				time.Sleep(time.Second)
				f.Resume()
				time.Sleep(time.Second)
				f.expectWorkers(t, "after Pause", 1)
				tt.load(f)
				f.expectWorkers(t, "after the load", 4)
				f.flow(6*time.Second, "")
				f.expectWorkers(t, "under a light load again", 1)
				if shared, spread := f.log.count("share a worker"), f.log.count(tt.cause); shared != 2 || spread != 1 {
					t.Errorf("the log has %d sharings, and %q %d times", shared, tt.cause, spread)
				}
				f.expectCounts(t)
			})
		})
	}
}

func TestSharedWorkersCommitLessOften(t *testing.T) {
	testkit.Repetitive(t)
	commits := map[bool]int64{}
	for _, shares := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := startTrickle(t, noSteps, func(cfg *engine.Config) { cfg.ShareWorkers, cfg.Guarantee = shares, engine.AtLeastOnce })
			f.flow(20*time.Second, "")
			commits[shares] = f.Progress().Commits
		})
	}
	if commits[true] > commits[false]*2/3 {
		t.Errorf("%d commits with sharing, %d without", commits[true], commits[false])
	}
}

func TestASharedWorkerHasTheOpenBytesOfAll(t *testing.T) {
	commits := map[int]int64{}
	for _, workers := range []int{2, 16} {
		synctest.Test(t, func(t *testing.T) {
			f := startTrickle(t, noSteps, func(cfg *engine.Config) {
				cfg.Workers, cfg.Guarantee, cfg.CommitInterval, cfg.OpenBytes = workers, engine.AtLeastOnce, time.Hour, 2000
			})
			f.flow(5*time.Second, "")
			before := f.Progress().Commits
			f.flow(5*time.Second, "")
			commits[workers] = f.Progress().Commits - before
		})
	}
	if commits[16] > commits[2]+1 {
		t.Errorf("%d commits with 16 workers, %d with two", commits[16], commits[2])
	}
}

func TestASubTopologyWithSideEffectsKeepsAWorkerOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startTrickle(t, func(in texts) texts {
			in.Foreach(func(processor.Record[string, string]) {})
			return in
		})
		f.flow(5*time.Second, "")
		f.expectWorkers(t, "under a light load", 2)
	})
}

func TestTheOnlyTasksOfTheirPipelinesStayAtHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		c := cluster(1)
		c.Create("other", 1, nil)
		a := app(t, c, defined(t, func(top *processor.Topology) {
			kstream.From(top, plain("in")).To(plain("out"))
			kstream.From(top, plain("other")).To(plain("out"))
		}), log.into, func(cfg *engine.Config) { cfg.ShareWorkers = true })
		for range 1000 {
			fill(c, 1)
			time.Sleep(5 * time.Millisecond)
		}
		if a.Progress().Moves+int64(log.count("share a worker")) > 0 {
			t.Error("tasks share workers, which saves nothing")
		}
	})
}

func TestOnlyTheDefaultNumberOfWorkersIsShared(t *testing.T) {
	testkit.Repetitive(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	for workers, want := range map[int]int{0: 1, 4: 4} {
		synctest.Test(t, func(t *testing.T) {
			f := startTrickle(t, noSteps, func(cfg *engine.Config) { cfg.Workers, cfg.ShareWorkers = workers, false })
			f.flow(5*time.Second, "")
			f.expectWorkers(t, "with Workers "+strconv.Itoa(workers), want)
		})
	}
}

func TestTasksThatMayWaitForOtherServicesStaySpread(t *testing.T) {
	testkit.Repetitive(t)
	for name, start := range map[string]func(*testing.T) *trickle{
		"calls": func(t *testing.T) *trickle {
			return startTrickle(t, func(in texts) texts {
				return in.MapValuesAsync(4, func(_ context.Context, _, v string) (string, error) { return v, nil })
			})
		},
		"tries": func(t *testing.T) *trickle {
			return startTrickle(t, noSteps, func(cfg *engine.Config) { cfg.Policies[plan.Processing] = plan.Policy{Retries: 3, BackoffMs: 100} })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := start(t)
				f.flow(5*time.Second, "")
				f.expectWorkers(t, "under a light load", 4)
			})
		})
	}
}

func TestARecordThatFailsAgainAndAgainHoldsUpOnlyTheTasksOfItsHome(t *testing.T) {
	testkit.Repetitive(t)
	synctest.Test(t, func(t *testing.T) {
		var mended atomic.Bool
		var last atomic.Int64 // when a record of another partition came
		f := startTrickle(t, func(in texts) texts {
			return in.Peek(func(r processor.Record[string, string]) {
				if r.Value == "poison" && !mended.Load() {
					panic(errors.New("the test has it fail"))
				}
				if r.Key == "1" {
					last.Store(time.Now().UnixMilli())
				}
			})
		}, func(cfg *engine.Config) {
			// Each task has a home of its own.
			cfg.Workers, cfg.OnFailure, cfg.Guarantee = 8, engine.RestartTasks, engine.ExactlyOnce
		})
		f.flow(5*time.Second, "")
		f.expectWorkers(t, "under a light load", 1)
		f.add(1, "poison")
		f.flow(100*time.Millisecond, "")
		f.expectWorkers(t, "while they wait for their restart,", 8)
		f.flow(20*time.Second, "")
		for range 130 {
			if f.flow(time.Second, ""); time.Since(time.UnixMilli(last.Load())) > 500*time.Millisecond {
				t.Fatalf("another partition stands still after %d restarts", f.Progress().Restarts)
			}
		}
		if mended.Store(true); f.log.count("share a worker") != 1 || f.log.count(`cause="tasks have failed"`) != 1 {
			t.Error("tasks have not spread once, for the failure")
		}
		f.expectCounts(t)
	})
}

func TestLongPunctuationsOfSharedTasksDoNotWaitForEachOther(t *testing.T) {
	testkit.Repetitive(t)
	synctest.Test(t, func(t *testing.T) {
		var late atomic.Int64
		due := time.Now().Add(time.Minute)
		f := startTrickle(t, func(in texts) texts {
			return in.ProcessWith("ticks", func(pc *processor.Context[string, string]) (func(processor.Record[string, string]) error, error) {
				pc.EveryWallTime(time.Minute, func(int64) error {
					if time.Since(due) > 300*time.Millisecond {
						late.Add(1)
					}
					time.Sleep(200 * time.Millisecond)
					return nil
				})
				return pc.Forward, nil
			})
		})
		f.flow(59*time.Second, "")
		f.expectWorkers(t, "before the punctuations", 1)
		f.flow(2*time.Second, "")
		if f.expectWorkers(t, "after them", 4); late.Load() > 0 {
			t.Errorf("%d punctuations have waited for more than the first", late.Load())
		}
	})
}

// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

const dueRows = 30_000

// slowlyTo sends changes on in 0.25 ms of simulated time each, so that a test can look in between.
func slowlyTo(rows *ktable.KTable[string, string]) texts {
	return kstream.FromTable(rows).MapValues(func(v opt.V[string]) string { time.Sleep(time.Millisecond / 4); return v.Value })
}

func smallPortions(cfg *engine.Config) {
	cfg.MemoryLimit, cfg.CommitInterval, cfg.PurgeInterval = 4<<20, time.Second, time.Hour
}

func TestARecordCountsAsProcessedAfterItsLastPortion(t *testing.T) {
	testkit.Repetitive(t)
	synctest.Test(t, func(t *testing.T) {
		p := defined(t, func(top *processor.Topology) {
			slowlyTo(ktable.From(top, "st", plain("in")).Suppress("held", ktable.UntilTimeLimit(time.Hour))).To(plain("out"))
		})
		c := cluster(1)
		spread(c, 0, dueRows)
		c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Hour.Milliseconds()})
		for range 2 { // the second instance finds no record, only the mark
			a := app(t, c, p, smallPortions)
			until(t, "portions are sent on", func() bool { return running(a) == 1 && a.Progress().Tasks[0].Portions >= 4 })
			if in := a.Progress().Tasks[0].Inputs[0]; in.Lag() == 0 || in.Committed > dueRows {
				t.Errorf("between two portions the input is at %+v", in)
			}
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
		}
		var log logBuffer
		a := app(t, c, p, smallPortions, log.into)
		until(t, "the record is committed", func() bool { return running(a) == 1 && a.Progress().Tasks[0].Inputs[0].Committed > dueRows })
		if n, at := len(c.Records(kafkaio.Partition{Topic: "out"})), a.Progress(); n != dueRows || at.Lag() > 0 || at.Tasks[0].Portions > 0 {
			t.Errorf("%d results, want %d; the task: %+v", n, dueRows, at.Tasks[0])
		}
		if log.count("many rows are due") != 1 || log.count("due rows were emitted") != 1 {
			t.Errorf("the log:\n%s", log.buf.String())
		}
	})
}

func TestAnIntervalSendsAllPortionsWithoutARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		spread(c, 0, 3000)
		app(t, c, defined(t, func(top *processor.Topology) {
			ktable.From(top, "st", plain("in")).EmitEvery("held", 5*time.Second).To(plain("out"))
		}), smallPortions)
		until(t, "all rows are sent on", func() bool { return len(c.Records(kafkaio.Partition{Topic: "out"})) == 3000 })
	})
}

// Partition 1 has one later result, which a window behind the repartition topic must get last.
func TestTasksKeepStepWithOneThatSendsPortions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rows = 10_000
		c := cluster(2)
		put := func(partition int32, key int, at time.Duration) {
			c.Append("in", partition, plan.Raw{Key: appendInt64(int64(key)), Value: []byte("v"), Timestamp: time.Now().Add(at - 10*time.Hour).UnixMilli()})
		}
		for key := range rows {
			put(0, key, 0)
		}
		put(0, -1, 2*time.Hour)
		put(1, -2, 3*time.Hour)
		put(1, -3, 5*time.Hour)
		app(t, c, defined(t, func(top *processor.Topology) {
			slowlyTo(ktable.FromWith(top, "st", plain("in"), ktable.PartitionedBy(topic.Custom)).Suppress("held", ktable.UntilTimeLimit(time.Hour))).
				SelectKey(func(_, v string) string { return v }).Repartition("by").To(plain("out"))
		}), smallPortions, func(cfg *engine.Config) { cfg.Workers = 1 })
		out := kafkaio.Partition{Topic: "out"}
		until(t, "all results are there", func() bool { return len(c.Records(out)) == rows+1 })
		if all := c.Records(out); all[rows].Timestamp == all[0].Timestamp {
			t.Error("the later result has overtaken portions")
		}
	})
}

func TestALoneRecordIsProcessedAfterThePortionsBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rows = 3000
		c := cluster(1)
		spread(c, 0, rows)
		a := app(t, c, defined(t, func(top *processor.Topology) {
			ktable.FromWith(top, "st", plain("in"), ktable.Expire(time.Hour)).To(plain("out"))
		}), smallPortions)
		until(t, "the rows are read", func() bool { return a.Progress().Records == rows })
		synctest.Wait()
		c.Append("in", 0, plan.Raw{Key: []byte("last"), Value: []byte("v"), Timestamp: 2 * time.Hour.Milliseconds()})
		out := kafkaio.Partition{Topic: "out"}
		until(t, "all results are there", func() bool { return len(c.Records(out)) == 2*rows+1 })
		if key := c.Records(out)[2*rows].Key; string(key) != "last" {
			t.Errorf("the last result is of %s", key)
		}
	})
}

// betweenPortions starts an application with one dead letter, and returns while a record's portions are sent on.
func betweenPortions(t *testing.T, with ...func(*engine.Config)) (*engine.App, *kafkaiotest.Cluster) {
	c := cluster(1)
	c.Create("letters", 1, nil)
	var failed atomic.Bool
	a := app(t, c, defined(t, func(top *processor.Topology) {
		slowlyTo(ktable.From(top, "st", plain("in")).Suppress("held", ktable.UntilTimeLimit(time.Hour))).To(plain("out"))
		kstream.From(top, plain("in")).TryMapValues(func(v string) (string, error) {
			if !failed.Swap(true) {
				return "", errors.New("the service is down")
			}
			return v, nil
		}).OnError(processor.DeadLetter("letters"))
	}), append(with, smallPortions, func(cfg *engine.Config) { cfg.Guarantee = engine.ExactlyOnce })...)
	spread(c, 0, dueRows)
	c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Hour.Milliseconds()})
	until(t, "portions are sent on", func() bool { return running(a) == 1 && a.Progress().Tasks[0].Portions >= 8 })
	return a, c
}

func beginReplay(t *testing.T, a *engine.App) <-chan error {
	replayed := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		replayed <- a.Replay(ctx, kafkaio.Partition{Topic: "letters"}, 0)
	}()
	return replayed
}

func TestAReplayWaitsForTheLastPortion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, c := betweenPortions(t)
		replayed, out := beginReplay(t, a), kafkaio.Partition{Topic: "out"}
		until(t, "later portions are committed by themselves", func() bool { n := len(c.Records(out)); return n > dueRows/2 && n < dueRows })
		if err := <-replayed; err != nil {
			t.Fatal(err)
		}
		if n, left := len(c.Records(out)), a.Progress().Tasks[0].Portions; n != dueRows || left != 0 {
			t.Errorf("after the replay: %d results and %d portions, want %d and none", n, left, dueRows)
		}
	})
}

func TestAReplayThatWaitsForPortionsEndsWithItsTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := betweenPortions(t)
		replayed, from := beginReplay(t, a), a.Progress().Tasks[0].Portions
		until(t, "further portions are sent on", func() bool { return a.Progress().Tasks[0].Portions > from+4 })
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		if err := <-replayed; !errors.As(err, new(*engine.ElsewhereError)) {
			t.Errorf("Replay = %v, want that the task is elsewhere", err)
		}
	})
}

// lateSettled returns from Settled only when a channel is closed.
type lateSettled struct {
	kafkaio.Cluster
	proceed chan struct{}
}

func (c lateSettled) Settled(ctx context.Context, parts []kafkaio.Partition, waits func([]kafkaio.Partition)) (map[kafkaio.Partition]kafkaio.Position, error) {
	defer func() { <-c.proceed }()
	return c.Cluster.Settled(ctx, parts, waits)
}

func TestAReplayThatNoWorkerAnswersEndsWithTheApplication(t *testing.T) {
	testkit.Repetitive(t)
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		a, _ := betweenPortions(t, func(cfg *engine.Config) {
			connect := cfg.Connect
			cfg.Connect = func(lc kafkaio.Config) (kafkaio.Cluster, error) {
				c, err := connect(lc)
				return lateSettled{c, proceed}, err
			}
		})
		replayed, from := beginReplay(t, a), a.Progress().Tasks[0].Portions
		until(t, "further portions are sent on", func() bool { return a.Progress().Tasks[0].Portions > from+4 })
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		close(proceed)
		if err := <-replayed; !errors.As(err, new(*engine.ElsewhereError)) {
			t.Errorf("Replay = %v, want that the task is elsewhere", err)
		}
	})
}

func TestTheTraceOfARecordThatWaitsForPortionsEndsWithItsTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		spread(c, 0, dueRows)
		c.Append("in", 0, plan.Raw{Key: []byte("last"), Value: []byte("v"), Timestamp: 2 * time.Hour.Milliseconds()})
		var ends []error
		a := app(t, c, defined(t, func(top *processor.Topology) {
			kstream.FromTable(ktable.FromWith(top, "st", plain("in"), ktable.Expire(time.Hour))).Foreach(func(r processor.Record[string, opt.V[string]]) {
				if !r.Value.OK {
					time.Sleep(time.Millisecond / 4) // simulated, so that the test can stop in between
				}
			})
		}), smallPortions, func(cfg *engine.Config) {
			cfg.Trace = func(r task.Taken) ([]plan.Header, func(error)) {
				if string(r.Key) != "last" {
					return r.Headers, nil
				}
				return r.Headers, func(err error) { ends = append(ends, err) }
			}
		})
		until(t, "portions are sent on", func() bool { return running(a) == 1 && a.Progress().Tasks[0].Portions >= 4 })
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		if len(ends) != 1 || ends[0] == nil {
			t.Errorf("the trace has ended with %v, want one error", ends)
		}
	})
}

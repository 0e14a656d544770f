// SPDX-License-Identifier: Apache-2.0

package concurrent

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// A rig runs the engine on a cluster in memory, in a bubble: all times are simulated.
type rig struct {
	*testing.T
	cluster *kafkaiotest.Cluster
	cfg     engine.Config
	app     *engine.App
}

const partitions = 2

func withEngine(t *testing.T, name string, test func(*rig)) {
	for _, g := range []engine.Guarantee{engine.AtLeastOnce, engine.ExactlyOnce} {
		t.Run(strings.TrimSpace(name+" "+g.String()), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kafkaiotest.New("cluster")
				c.Create("in", partitions, nil)
				c.Create("out", 1, nil)
				c.Create("dead", 1, nil)
				t.Cleanup(c.Wait)
				test(&rig{T: t, cluster: c, cfg: engine.Config{Connect: c.Connect, Guarantee: g, Workers: 1, Log: slog.New(slog.DiscardHandler)}})
			})
		})
	}
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) start(define func(stream) stream) {
	p, err := plan.GraphOf(topology(func(_ *processor.Topology, s stream) stream { return define(s) })).Build()
	r.must(err)
	app, err := engine.Start(r.Context(), p, r.cfg)
	r.must(err)
	r.app = app
	r.Cleanup(func() { <-app.Done() })
}

func (r *rig) send(partition int32, list ...record) {
	for _, rec := range list {
		value, err := in.ValueSerde().Encode(rec.Value)
		r.must(err)
		r.cluster.Append("in", partition, plan.Raw{Key: []byte(rec.Key), Value: value, Timestamp: rec.Timestamp})
	}
}

func (r *rig) read(topic string) (list []record) {
	for _, raw := range r.cluster.Records(kafkaio.Partition{Topic: topic}) {
		v, err := out.ValueSerde().Decode(raw.Value)
		r.must(err)
		list = append(list, record{Key: string(raw.Key), Value: v})
	}
	return list
}

func (r *rig) committed(partition int32) int64 {
	return max(0, r.cluster.Committed("app", kafkaio.Partition{Topic: "in", Num: partition}))
}

// until returns how long it took for a condition to hold.
func (r *rig) until(holds func() bool) time.Duration {
	r.Helper()
	began := time.Now()
	for !holds() {
		if pass(50 * time.Millisecond); time.Since(began) > 10*time.Minute {
			r.Fatalf("the condition never holds; error of the application: %v", r.app.Err())
		}
	}
	return time.Since(began)
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// sleepy takes as many ms as the value says.
func sleepy(ctx context.Context, _ string, v int64) (int64, error) {
	return v, backoff.Sleep(ctx, time.Duration(v)*time.Millisecond)
}

// numbered returns n records of one value, with so many keys.
func numbered(n, keys int, value int64) (list []record) {
	for i := range n {
		list = append(list, record{Key: strconv.Itoa(i % keys), Value: value})
	}
	return list
}

func TestResultsLeaveInTheChosenOrderWithoutMoreInput(t *testing.T) {
	for name, want := range map[string][]int64{"by key": {200, 300, 100}, "unordered": {100, 200, 300}, "in order": {300, 100, 200}, "parallel": {300, 100, 200}} {
		withEngine(t, name, func(r *rig) {
			r.send(0, record{Key: "a", Value: 300}, record{Key: "a", Value: 100}, record{Key: "b", Value: 200})
			r.start(func(s stream) stream { return kinds[name](s, sleepy) })
			pass(time.Second)
			var got []int64
			for _, rec := range r.read("out") {
				got = append(got, rec.Value)
			}
			equal(r.T, "results", got, want)
		})
	}
}

func TestNoOffsetIsCommittedPastACall(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		r.cfg.CommitInterval = 100 * time.Millisecond
		r.send(0, record{Key: "a", Value: 5000}, record{Key: "b", Value: 1})
		r.start(func(s stream) stream { return s.MapValuesAsync(4, sleepy) })
		pass(time.Second)
		r.send(1, record{Key: "c", Value: 1})
		pass(time.Second)
		equal(r.T, "committed", r.committed(0), int64(0))
		equal(r.T, "running calls", r.app.Progress().Tasks[0].Calls[0].Running, int64(1))
		if r.cfg.Guarantee == engine.AtLeastOnce {
			equal(r.T, "committed by the other task", r.committed(1), int64(1))
		}
		r.must(r.app.Close(r.Context()))
		equal(r.T, "committed after Close", r.committed(0), int64(2))
	})
}

func TestThroughputIsNearLimitOverLatency(t *testing.T) {
	const limit, n = 8, 800
	for _, latency := range []int64{20, 200, 1000} {
		for _, kind := range []string{"async", "rows"} {
			withEngine(t, kind+strconv.Itoa(int(latency)), func(r *rig) {
				rnd := rand.New(rand.NewPCG(1, 1))
				for i := range int32(partitions * n) {
					r.send(i%partitions, record{Key: strconv.Itoa(rnd.IntN(200)), Value: latency/2 + rnd.Int64N(latency)})
				}
				var running, ended atomic.Int64
				f := func(ctx context.Context, key string, v int64) (int64, error) {
					defer ended.Add(1)
					defer running.Add(-1)
					if running.Add(1) > partitions*limit {
						r.Error("more calls run than the limit allows")
					}
					return sleepy(ctx, key, v)
				}
				r.start(func(s stream) stream {
					if kind == "rows" {
						return withRows(s, limit, f)
					}
					return s.MapValuesAsync(limit, f)
				})
				share := float64(n*latency/limit) / float64(r.until(func() bool { return ended.Load() == partitions*n }).Milliseconds())
				if r.Logf("%.2f of limit/latency", share); share < 0.8 {
					r.Fail()
				}
			})
		}
	}
}

func TestCommitsStayWithinATransaction(t *testing.T) {
	for name, keys := range map[string]int{"hot key": 1, "emission at commits": 1000} {
		withEngine(t, name, func(r *rig) {
			r.cfg.CommitInterval = 100 * time.Millisecond
			r.send(0, numbered(1000, keys, 200)...)
			r.start(func(s stream) stream {
				if keys > 1 {
					s = mixed(s, "before", ktable.Emit(window.OnCommit))
				}
				return s.MapValuesAsync(4, sleepy)
			})
			for at := int64(0); at < 1000; at = r.committed(0) {
				if took := r.until(func() bool { return r.committed(0) > at }); took > 15*time.Second {
					r.Fatalf("%s between two commits", took)
				}
			}
			equal(r.T, "results", len(r.read("out")), 1000)
		})
	}
}

func TestATimeOutIsRetriedAndThenMeetsThePolicy(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		traced := make(chan error, 2)
		r.cfg.Trace = func(taken processor.Taken) ([]processor.Header, func(error)) {
			return taken.Headers, func(err error) { traced <- err }
		}
		slow, quick := record{Key: "a", Value: 5000}, record{Key: "b", Value: 1}
		r.send(0, slow, quick)
		r.start(func(s stream) stream {
			return s.MapValuesAsync(4, sleepy, kstream.Timeout(time.Second)).OnError(processor.DeadLetter("dead").Retry(2, time.Second))
		})
		pass(10 * time.Second)
		equal(r.T, "results and dead letters", [][]record{r.read("out"), r.read("dead")}, [][]record{{quick}, {slow}})
		equal(r.T, "retries", r.app.Progress().Tasks[0].Calls[0].Retries, int64(2))
		if first, second := <-traced, <-traced; first != nil || !errors.Is(second, context.DeadlineExceeded) {
			r.Errorf("the traces end with %v and %v, want nil and the time-out", first, second)
		}
		if !slices.ContainsFunc(r.app.Progress().Steps, func(s task.StepTime) bool { return strings.Contains(s.Step, "async") && s.Time > 0 }) {
			r.Error("the time of the calls is not the step's")
		}
	})
}

func TestALetterIsReplayedWhileACommitWaits(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		if r.cfg.Guarantee != engine.ExactlyOnce {
			return
		}
		var calls atomic.Int64
		r.send(0, record{Key: "a", Value: 1})
		r.start(func(s stream) stream {
			return mixed(s.MapValuesAsync(4, func(ctx context.Context, key string, v int64) (int64, error) {
				if calls.Add(1) == 1 {
					return 0, errRefused
				}
				return sleepy(ctx, key, v)
			}).OnError(processor.DeadLetter("dead")), "behind", ktable.Emit(window.OnCommit))
		})
		pass(time.Second)
		r.send(0, record{Key: "b", Value: 5000})
		pass(time.Second)
		r.must(r.app.Replay(r.Context(), kafkaio.Partition{Topic: "dead"}, 0))
		equal(r.T, "results", byKey(r.read("out")), map[string][]int64{"a": {1}, "b": {5000}})
	})
}

func TestCallsAreCancelledAndAwaited(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"close": func(r *rig) {
			ctx, cancel := context.WithTimeout(r.Context(), time.Second)
			defer cancel()
			if err := r.app.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
				r.Errorf("Close = %v, want the error of its context", err)
			}
		},
		"dropped": func(r *rig) {
			r.cluster.Evict("app")
			pass(5 * time.Second)
		},
	} {
		withEngine(t, name, func(r *rig) {
			var running, ended, cutTraces atomic.Int64
			r.cfg.Trace = func(taken processor.Taken) ([]processor.Header, func(error)) {
				return taken.Headers, func(err error) {
					if err != nil {
						cutTraces.Add(1)
					}
				}
			}
			r.send(0, record{Key: "a"})
			r.start(func(s stream) stream {
				return s.MapValuesAsync(4, func(ctx context.Context, _ string, _ int64) (int64, error) {
					defer ended.Add(1)
					defer running.Add(-1)
					if running.Add(1) > 1 {
						r.Error("the task runs again before its call has returned")
					}
					<-ctx.Done()
					<-time.After(time.Second)
					return 0, ctx.Err()
				}, kstream.Timeout(time.Hour)).OnError(processor.DeadLetter("dead"))
			})
			pass(time.Second)
			end(r)
			equal(r.T, "ended calls, offset and dead letters", []int64{ended.Load(), r.committed(0), int64(len(r.read("dead")))}, []int64{1, 0, 0})
			equal(r.T, "traces that have ended with an error", cutTraces.Load(), int64(1))
		})
	}
}

func TestAFailureStopsTheLaterCallsOfItsKey(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		r.send(0, record{Key: "b", Value: 5000}, record{Key: "a", Value: 7}, record{Key: "a", Value: 2})
		r.start(func(s stream) stream {
			return s.MapValuesParallel(4, func(ctx context.Context, key string, v int64) (int64, error) {
				if v == 2 {
					r.Error("a call follows the one that has failed")
				}
				_, _ = sleepy(ctx, key, v)
				return picky(ctx, key, v)
			})
		})
		<-r.app.Done()
		if e, ok := errors.AsType[*processor.RecordError](r.app.Err()); !ok || e.Offset != 1 || !errors.Is(e, errRefused) {
			r.Errorf("Err = %v, want the failure at offset 1", r.app.Err())
		}
	})
}

func TestTheNumberOfGoroutinesChangesBetweenRuns(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		input := random(rand.New(rand.NewPCG(1, 1)), 3000, 20)
		r.send(0, input...)
		for goroutines := 1; r.committed(0) < int64(len(input)); goroutines++ {
			r.start(func(s stream) stream {
				return between(func(s stream, f function) stream { return withRows(s, goroutines, f) },
					func(ctx context.Context, key string, v int64) (int64, error) {
						<-time.After(time.Duration(v%400) * time.Microsecond)
						return picky(ctx, key, v)
					})(nil, s)
			})
			pass(30 * time.Millisecond)
			if r.cfg.Guarantee == engine.ExactlyOnce {
				r.cluster.Evict("app")
				pass(30 * time.Millisecond)
			}
			r.must(r.app.Close(r.Context()))
		}
		results, letters := naiveBetween(input, true)
		equal(r.T, "results", byKey(r.read("out")), byKey(results))
		equal(r.T, "dead letters", byKey(r.read("dead")), byKey(letters))
	})
}

func TestTasksKeepStepWithASlowCall(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		began := time.Now().Add(-5 * time.Minute).UnixMilli()
		for i, rec := range numbered(400, 400, 10) {
			if rec.Timestamp = began + int64(i)*250; i == 100 {
				rec.Value = 3000
			}
			r.send(int32(i%partitions), rec)
		}
		r.start(func(s stream) stream {
			newest := int64(0)
			return s.MapValuesAsync(8, sleepy).SelectKey(func(string, int64) string { return "all" }).Repartition("all").
				ProcessValues("check", func(pc *processor.Context[string, int64], rec record) error {
					if newest = max(newest, rec.Timestamp); newest-rec.Timestamp > 5000 {
						return errors.New("a record is late")
					}
					return pc.Forward(rec)
				})
		})
		r.until(func() bool { return len(r.read("out")) == 400 })
	})
}

func TestOneRecordMayMakeMoreCallsThanALineHolds(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		const n = 70_000
		r.send(0, record{Key: "a"})
		r.start(func(s stream) stream {
			s = s.FlatMapValues(func(int64) []int64 { return make([]int64, n) }).MapValuesParallel(2, same).MapValuesParallel(2, same)
			return rows(s.GroupByKey().Count("n", ktable.Emit(window.OnCommit)))
		})
		r.until(func() bool { return r.committed(0) == 1 })
		equal(r.T, "count", r.read("out"), []record{{Key: "a", Value: n}})
	})
}

// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A pacedRun has the rates per second of an application with one worker, and the longest time from when a result was
// due until a consumer got it.
type pacedRun struct {
	commits, fetches, produces int64
	results                    int
	longest                    time.Duration
}

// runPaced sends 200 records per second through the operators, on the clock of a bubble. The value of each result must
// be the time at which it was due, in ms. during is called once per second.
func runPaced(t *testing.T, operators func(texts) texts, interval time.Duration, during func(*engine.App)) (run pacedRun) {
	t.Helper()
	const warmUp, seconds = 15, 20
	synctest.Test(t, func(t *testing.T) {
		b, n := bundled(t, broker.Config{Logger: slog.New(slog.DiscardHandler)}), new(requestCounts)
		b.create(t, 2, "in", "out")
		p := &process{b: target{addr: b.addr, dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := b.dial(ctx, network, address)
			return countedConn{conn, n}, err
		}}}
		a := p.start(t, defined(t, func(top *processor.Topology) {
			operators(kstream.From(top, topic.Of[string, string]("in"))).To(topic.Of[string, string]("out"))
		}), func(cfg *engine.Config) {
			cfg.Guarantee, cfg.CommitInterval, cfg.Workers = engine.ExactlyOnce, interval, 1
		})
		cl := b.client(t, kgo.DefaultProduceTopic("in"), kgo.ProducerLinger(0), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		time.Sleep(350 * time.Millisecond) // so that no window closes with a regular commit
		ctx, stop := context.WithCancel(t.Context())
		measured := time.Now().Add(warmUp * time.Second)
		var consumer sync.WaitGroup
		consumer.Go(func() {
			for ctx.Err() == nil {
				cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					if ms, _ := strconv.ParseInt(string(r.Value), 10, 64); time.UnixMilli(ms).After(measured) {
						run.results, run.longest = run.results+1, max(run.longest, time.Since(time.UnixMilli(ms)))
					}
				})
			}
		})
		var commits int64
		for second := range warmUp + seconds {
			if second == warmUp {
				commits = a.Progress().Commits
				n.fetches.Store(0)
				n.produces.Store(0)
			}
			for i := range 200 {
				now := time.Now()
				cl.Produce(ctx, &kgo.Record{Key: []byte{byte('a' + i%8)}, Value: strconv.AppendInt(nil, now.UnixMilli(), 10), Timestamp: now}, nil)
				time.Sleep(5 * time.Millisecond)
			}
			during(a)
		}
		stop()
		consumer.Wait()
		run.commits, run.fetches, run.produces = (a.Progress().Commits-commits)/seconds, n.fetches.Load()/seconds, n.produces.Load()/seconds
	})
	return run
}

// closingWindows regroups the records, and emits the closing time of each window of 10 s.
func closingWindows(in texts) texts {
	return closingTimes(regroupedWindows(in).Emit(window.OnClose).Count("counts"))
}

// suppressedWindows is closingWindows with Suppress.
func suppressedWindows(in texts) texts {
	return closingTimes(regroupedWindows(in).Count("counts").Suppress("held", ktable.UntilWindowCloses()))
}

func regroupedWindows(in texts) *kstream.TimeWindowed[string, string] {
	return in.GroupBy("all", func(key, _ string) string { return key + "!" }).Windowed(window.Tumbling(10 * time.Second))
}

func closingTimes(counts *ktable.KTable[window.Key[string], int64]) texts {
	return kstream.FromTable(counts).Map(func(k window.Key[string], _ opt.V[int64]) (string, string) {
		return k.Key, strconv.FormatInt(k.End+window.DefaultGrace.Milliseconds(), 10)
	})
}

func queryCounts(a *engine.App) {
	for _, task := range a.Progress().Tasks {
		if p, err := a.Part(task.ID); err == nil {
			_, _ = p.View("counts") // only some tasks have the store
		}
	}
}

func TestASteadyFlowCommitsAsOftenAsSomebodyCanSee(t *testing.T) {
	testkit.Repetitive(t)
	nothing := func(*engine.App) {}
	withForeach := func(in texts) texts {
		in.Foreach(func(processor.Record[string, string]) {})
		return closingWindows(in)
	}
	for name, tt := range map[string]struct {
		operators   func(texts) texts
		interval    time.Duration
		during      func(*engine.App)
		least, most int64 // commits per second
		fetches     int64
		longest     time.Duration
	}{
		"results all the time":     {noSteps, 0, nothing, 4, 5, 11, 300 * time.Millisecond},
		"a given interval":         {noSteps, 500 * time.Millisecond, nothing, 2, 2, 11, 600 * time.Millisecond},
		"windows that close":       {closingWindows, 0, nothing, 1, 1, 11, 450 * time.Millisecond},
		"suppressed windows":       {suppressedWindows, 0, nothing, 1, 1, 11, 450 * time.Millisecond},
		"windows that are read":    {closingWindows, 0, queryCounts, 4, 5, 11, 650 * time.Millisecond},
		"side effects beside them": {withForeach, 0, nothing, 4, 5, 250, 650 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			run := runPaced(t, tt.operators, tt.interval, tt.during)
			if run.commits < tt.least || run.commits > tt.most || run.produces > run.commits+1 || run.fetches > tt.fetches {
				t.Errorf("%d commits, %d produce requests and %d fetches per second; want %d to %d, as many, and at most %d",
					run.commits, run.produces, run.fetches, tt.least, tt.most, tt.fetches)
			}
			if run.results == 0 || run.longest > tt.longest {
				t.Errorf("%d results came up to %v after they were due, on the bubble's clock; want at most %v", run.results, run.longest, tt.longest)
			}
		})
	}
}

func TestABacklogCommitsOncePerSecondUnlessItHasSideEffects(t *testing.T) {
	const records, seconds = 2000, 10
	slow := func(in texts) texts {
		return in.MapValues(func(v string) string {
			time.Sleep(seconds * time.Second / records) // on the bubble's clock
			return v
		})
	}
	withForeach := func(in texts) texts {
		in.Foreach(func(processor.Record[string, string]) {})
		return slow(in)
	}
	withTryForeach := func(in texts) texts {
		in.TryForeach(func(processor.Record[string, string]) error { return nil })
		return slow(in)
	}
	for name, tt := range map[string]struct {
		operators   func(texts) texts
		least, most int64
	}{
		"results":                    {slow, seconds - 1, seconds + 2},
		"side effects":               {withForeach, 4 * seconds, 5*seconds + 2},
		"side effects that may fail": {withTryForeach, 4 * seconds, 5*seconds + 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := bundled(t, broker.Config{Logger: slog.New(slog.DiscardHandler)})
				b.create(t, 1, "in", "out")
				cl := b.client(t, kgo.DefaultProduceTopic("in"), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
				for range records {
					cl.Produce(t.Context(), kgo.KeyStringRecord("key", "value"), nil)
				}
				if err := cl.Flush(t.Context()); err != nil {
					t.Fatal(err)
				}
				a := (&process{b: b}).start(t, defined(t, func(top *processor.Topology) {
					tt.operators(kstream.From(top, topic.Of[string, string]("in"))).To(topic.Of[string, string]("out"))
				}), func(cfg *engine.Config) { cfg.Guarantee, cfg.CommitInterval = engine.ExactlyOnce, 0 })
				for results := 0; results < records; {
					results += cl.PollFetches(t.Context()).NumRecords()
				}
				if got := a.Progress().Commits; got < tt.least || got > tt.most {
					t.Errorf("a backlog of %d s took %d commits, want %d to %d", seconds, got, tt.least, tt.most)
				}
			})
		})
	}
}

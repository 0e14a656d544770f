// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// countedTwice counts the keys of topic in before a repartition topic and behind it. The second counts go to topic out.
func countedTwice(t *testing.T) *plan.Plan {
	return defined(t, func(top *processor.Topology) {
		in := kstream.From(top, plain("in"))
		in.GroupByKey().Count("before")
		in.GroupBy("by", func(k, _ string) string { return k }).Count("behind").To(topic.Of[string, int64]("out"))
	})
}

// The lanes are real here: a destination remembers the one that it was used with.
func TestTasksThatMoveAllTheTimeCountEachRecordOnce(t *testing.T) {
	b := bundled(t, broker.Config{})
	b.create(t, 4, "in", "out")
	a := (&process{b: b}).start(t, countedTwice(t), func(cfg *engine.Config) { cfg.Workers = 3 })
	want := map[string]int64{}
	const rounds, each = 20, 5000
	for round := range rounds {
		for key, n := range b.fill(t, "in", each) {
			want[key] += n
		}
		moves := a.Progress().Moves
		a.MoveTasks(round % 3)
		a.ShareWorkers(round%2 == 1) // the tasks behind the repartition topic move too
		waitFor(t, "a move", func() bool { return a.Progress().Moves > moves || round == 0 })
	}
	waitFor(t, "all is through", func() bool { return a.Progress().Records == 2*rounds*each })
	if err := closeApp(a); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"app-before-changelog", "app-behind-changelog", "out"} {
		if diff := cmp.Diff(want, b.outputs(t, name)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAQueryThatWaitsForATaskMovesWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		a := app(t, c, countedTwice(t), func(cfg *engine.Config) { cfg.CommitInterval = time.Hour })
		time.Sleep(time.Second) // of the bubble
		id := assign.TaskID{Sub: "in"}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		answers := make(chan error, 2)
		await := func() { answers <- a.AwaitCommitted(ctx, id, map[kafkaio.Partition]int64{{Topic: "in"}: 1}) }
		go await()
		synctest.Wait()
		proceed := make(chan struct{})
		c.Fault(func(step string, _ kafkaio.Partition) error {
			if step == "ack" {
				<-proceed
			}
			return nil
		})
		a.MoveTasks(1 - a.HomeOf(id))
		synctest.Wait()
		go await() // it comes while the task waits for its commit
		synctest.Wait()
		close(proceed)
		synctest.Wait()
		fill(c, 1)
		if err := errors.Join(<-answers, <-answers); err != nil || a.Progress().Moves != 1 {
			t.Errorf("after %d moves: %v", a.Progress().Moves, err)
		}
	})
}

func TestATaskWhoseCommitFailsDuringItsMoveStartsAgain(t *testing.T) {
	for _, step := range []string{"ack", "commit"} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster(4)
				a := app(t, c, countedTwice(t), func(cfg *engine.Config) {
					cfg.Workers, cfg.Guarantee, cfg.OnFailure = 3, engine.ExactlyOnce, engine.RestartTasks
				})
				var fails atomic.Bool
				c.Fault(func(at string, _ kafkaio.Partition) error {
					if at == step && fails.Swap(false) {
						return errors.New("the test has it fail")
					}
					return nil
				})
				want := map[string]int64{}
				for round := range 8 {
					time.Sleep(time.Minute) // of the bubble
					for i := range 100 {
						key := "k" + strconv.Itoa(i%10)
						want[key]++
						c.Append("in", kafkaio.AnyPartition, plan.Raw{Key: []byte(key), Value: []byte("v"), Timestamp: time.Now().UnixMilli()})
					}
					fails.Store(true)
					a.MoveTasks(round % 4)
					a.ShareWorkers(round%3 == 1)
				}
				time.Sleep(time.Minute)
				if p := a.Progress(); p.Moves == 0 || p.Restarts == 0 || !maps.Equal(want, folded(c, "out")) {
					t.Errorf("after %d moves and %d restarts the counts are %v, want %v", p.Moves, p.Restarts, folded(c, "out"), want)
				}
			})
		})
	}
}

func TestATaskThatFailsAwayFromHomeEndsTheTransactionThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		a := app(t, c, countedTwice(t), func(cfg *engine.Config) {
			cfg.Workers, cfg.Guarantee, cfg.OnFailure = 3, engine.ExactlyOnce, engine.RestartTasks
		})
		time.Sleep(time.Second) // of the bubble
		a.MoveTasks(2)          // the home of no task
		time.Sleep(time.Second)
		var failed atomic.Bool
		c.Fault(func(step string, _ kafkaio.Partition) error {
			if step == "commit" && !failed.Swap(true) {
				a.MoveTasks(3) // home
				return errors.New("the test has it fail")
			}
			return nil
		})
		want := fill(c, 10)
		time.Sleep(5 * time.Second)
		if got := folded(c, "out"); a.Progress().Restarts != 1 || !maps.Equal(want, got) {
			t.Errorf("after %d restarts the counts are %v, want %v", a.Progress().Restarts, got, want)
		}
	})
}

// In a burst a worker appends without a lock, to batches that it has borrowed from its lane.
func TestATaskThatHasMovedWritesNothingIntoABurstOfItsOldWorker(t *testing.T) {
	b := bundled(t, broker.Config{})
	b.create(t, 1, "in", "other", "out")
	const backlog = 5000
	seen, inBurst, proceed := 0, make(chan struct{}), make(chan struct{})
	p := defined(t, func(top *processor.Topology) {
		in := kstream.From(top, plain("in"))
		in.To(plain("out"))
		in.GroupBy("by", func(k, _ string) string { return k }).Count("n")
		kstream.From(top, plain("other")).Peek(func(processor.Record[string, string]) {
			if seen++; seen == backlog-1000 {
				close(inBurst)
				<-proceed
			}
		}).To(plain("out"))
	})
	a := (&process{b: b}).start(t, p, func(cfg *engine.Config) { cfg.Workers, cfg.Guarantee = 2, engine.AtLeastOnce })
	defer close(proceed)
	waitFor(t, "all tasks run", func() bool { return running(a) == 3 })
	id, old := assign.TaskID{Sub: "in"}, a.HomeOf(assign.TaskID{Sub: "other"})
	moveTo := func(n int) {
		a.MoveTasks(n)
		waitFor(t, "the move", func() bool { return a.WorkerOf(id) == n })
	}
	moveTo(old)
	b.fill(t, "in", 1)
	b.through(t, "out", 1)
	moveTo(1 - old)
	b.fill(t, "other", backlog)
	<-inBurst
	if err := b.client(t).ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("moved"), Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the result of the moved task", func() bool {
		return slices.ContainsFunc(b.all(t, "out"), func(r *kgo.Record) bool { return string(r.Key) == "moved" })
	})
}

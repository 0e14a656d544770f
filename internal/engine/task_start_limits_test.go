// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
)

// All sleeps in this file are on the clock of the bubble.

const longChangelog = 10_001 // records

// withChangelogs returns a cluster in which the tasks of counting have so many rows to restore.
func withChangelogs(rows ...int) *kafkaiotest.Cluster {
	c := cluster(int32(len(rows)))
	c.Create("app-n-changelog", int32(len(rows)), nil)
	for num, n := range rows {
		for i := range n {
			c.Append("app-n-changelog", int32(num), plan.Raw{Key: fmt.Appendf(nil, "k%d", i), Value: appendInt64(1)})
		}
		c.Commit("app", map[kafkaio.Partition]int64{{Topic: "in", Num: int32(num)}: 0})
	}
	return c
}

// slowReads makes each hundred records of a changelog take a second of the bubble.
func slowReads(c *kafkaiotest.Cluster) {
	c.Fault(func(step string, _ kafkaio.Partition) error {
		if step == "read" {
			time.Sleep(time.Second)
		}
		return nil
	})
}

func oneRestorer(cfg *engine.Config) { cfg.Restorers = 1 }

func TestLongRestoresTakeTurnsAndHoldNoShortOneUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rows []int
		for range 20 { // more than are opened at a time
			rows = append(rows, longChangelog, 200, 0)
		}
		c := withChangelogs(rows...)
		slowReads(c)
		a := app(t, c, counting(t, "n"), oneRestorer)
		time.Sleep(time.Minute)
		reading := 0
		for _, task := range a.Progress().Tasks {
			long := rows[task.ID.Partition] == longChangelog
			if task.Running == long || task.ToRestore != int64(rows[task.ID.Partition]) {
				t.Errorf("task %s with %d rows: running %v, %d to restore", task.ID, rows[task.ID.Partition], task.Running, task.ToRestore)
			}
			if long && task.Restored > 0 {
				reading++
			}
		}
		if reading != 1 {
			t.Errorf("%d long changelogs are read at a time, want 1", reading)
		}
		c.Fault(nil)
		until(t, "all tasks run", func() bool { return running(a) == len(rows) })
	})
}

func TestTheMemoryLimitBoundsHowManyTasksAreOpenedAtATime(t *testing.T) {
	for limit, want := range map[int64]int64{16 << 20: 2, 128 << 20: 4, engine.DefaultMemoryLimit: 16, 8 << 30: 16} {
		synctest.Test(t, func(t *testing.T) {
			c, answer := withChangelogs(make([]int, 40)...), make(chan struct{})
			var asking atomic.Int64
			c.Fault(func(step string, p kafkaio.Partition) error {
				if step == "ranges" && p.Topic == "app-n-changelog" {
					asking.Add(1)
					<-answer
				}
				return nil
			})
			a := app(t, c, counting(t, "n"), func(cfg *engine.Config) { cfg.MemoryLimit, cfg.Restorers = limit, 2 })
			time.Sleep(time.Second) // of the bubble
			if n := asking.Load(); n != want {
				t.Errorf("%d tasks ask at a time with a limit of %d, want %d", n, limit, want)
			}
			close(answer)
			until(t, "all tasks run", func() bool { return running(a) == 40 })
		})
	}
}

func TestATaskThatHasWaitedLongRestoresItsChangelogAsItIsThen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withChangelogs(longChangelog, longChangelog)
		slowReads(c)
		var log logBuffer
		a := app(t, c, counting(t, "n"), oneRestorer, log.into)
		time.Sleep(time.Minute)
		waits := kafkaio.Partition{Topic: "app-n-changelog"}
		if a.Progress().Tasks[0].Restored > 0 {
			waits.Num = 1
		}
		c.DeleteBefore(waits, 5000)
		c.Fault(nil)
		until(t, "both tasks run", func() bool { return running(a) == 2 })
		if got := a.Progress().Tasks[waits.Num].Restored; got != longChangelog-5000 || log.count("set aside") > 0 {
			t.Errorf("%d records were restored, and the state was set aside %d times", got, log.count("set aside"))
		}
	})
}

func TestATaskThatWaitsForItsRestoreHoldsNoMemoryOfItsStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(2)
		first := app(t, c, counting(t, "n"), withStandbys("first", new(atomic.Int64)))
		until(t, "the first runs the tasks", func() bool { return running(first) == 2 })
		second := app(t, c, counting(t, "n"), withStandbys("second", new(atomic.Int64), onDisk(newDisk(""))))
		fillKeys(c, 100)
		until(t, "the standby's base lags", func() bool {
			return running(second) == 1 && len(copies(second)) == 1 && second.Progress().Memory.Lagging > 0
		})
		committed(t, c)
		time.Sleep(time.Second) // of the bubble
		copied, before := second.Progress().Standbys[0].ID.Partition, second.Progress().Memory.Uncommitted
		defer second.OccupyRestores()()
		for i := range longChangelog {
			c.Append("app-n-changelog", copied, plan.Raw{Key: fmt.Appendf(nil, "k%d", i), Value: appendInt64(1)})
		}
		c.KillClient("first", false)
		time.Sleep(5 * time.Second)
		p := second.Progress()
		if p.Tasks[copied].ToRestore != longChangelog || p.Memory.Uncommitted >= before {
			t.Errorf("the stores hold %d bytes, and held %d with the standby: %+v", p.Memory.Uncommitted, before, p.Tasks[copied])
		}
	})
}

func TestNewTasksShareTheCommitsOfTheirFirstOffsets(t *testing.T) {
	for _, failing := range []int64{0, 2} { // the first commit may be that of one task
		synctest.Test(t, func(t *testing.T) {
			const tasks = 64
			c := cluster(tasks)
			var commits atomic.Int64
			c.Fault(func(step string, _ kafkaio.Partition) error {
				if step != "commit" {
					return nil
				}
				time.Sleep(time.Second) // of the bubble
				if commits.Add(1) == failing {
					return errors.New("the test has it fail")
				}
				return nil
			})
			a := app(t, c, counting(t, "n"))
			time.Sleep(time.Minute)
			if n := commits.Load(); running(a) != tasks || n > tasks/2 || failing == 0 && n > tasks/6 {
				t.Errorf("%d tasks run after %d commits: %v", running(a), n, a.Err())
			}
			for num := range int32(tasks) {
				if at := c.Committed("app", kafkaio.Partition{Topic: "in", Num: num}); at != 0 {
					t.Errorf("partition %d has the offset %d", num, at)
				}
			}
		})
	}
}

// longestAnswer notes the bytes of the longest response.
type longestAnswer struct{ atomic.Int64 }

func (l *longestAnswer) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	for was := l.Load(); int64(bytes) > was && !l.CompareAndSwap(was, int64(bytes)); was = l.Load() {
	}
}

// Many tasks read short changelogs at a time, and few records may be many bytes.
func TestAShortChangelogIsReadInSmallPieces(t *testing.T) {
	b := bundled(t, broker.Config{})
	b.create(t, 1, "in", "out")
	p := counting(t, "n")
	first := (&process{b: b}).start(t, p)
	waitFor(t, "the task runs", func() bool { return running(first) == 1 })
	if err := closeApp(first); err != nil {
		t.Fatal(err)
	}
	rows := make([]*kgo.Record, 400)
	for i := range rows {
		rows[i] = &kgo.Record{Topic: "app-n-changelog", Key: fmt.Appendf(nil, "%050000d", i), Value: appendInt64(1)}
	}
	if err := b.client(t, kgo.ProducerBatchCompression(kgo.NoCompression())).ProduceSync(t.Context(), rows...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var longest longestAnswer
	a := (&process{b: b}).start(t, p, func(cfg *engine.Config) { cfg.Link.Extra = []kgo.Opt{kgo.WithHooks(&longest)} })
	waitFor(t, "the task runs again", func() bool { return running(a) == 1 })
	if restored := a.Progress().Tasks[0].Restored; restored != int64(len(rows)) || longest.Load() > 2<<20 {
		t.Errorf("%d rows were restored, in pieces of up to %d bytes", restored, longest.Load())
	}
}

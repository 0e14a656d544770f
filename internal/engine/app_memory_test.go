// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/engine/task/tasktest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// spread puts n records with a key each into topic in.
func spread(c *kafkaiotest.Cluster, from, n int) {
	for i := range n {
		c.Append("in", kafkaio.AnyPartition, plan.Raw{Key: fmt.Appendf(nil, "key-%06d", from+i), Value: []byte("v")})
	}
}

// budgeted is a disk that is told of a budget.
type budgeted struct {
	*disk
	budget *statestore.Budget
	dbs    int
}

func (b *budgeted) UseBudget(to *statestore.Budget, dbs int) { b.budget, b.dbs = to, dbs }

// While no commit can end, the tasks stop at the limit, and go on after; nothing but
// the limit asks for a commit here.
func TestTheMemoryLimitHoldsWhileNothingCanBeCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, records = 4 << 20, 60_000
		c := cluster(4)
		d := &budgeted{disk: newDisk("")}
		var log logBuffer
		a := app(t, c, counting(t, "n"), func(cfg *engine.Config) {
			cfg.Stores, cfg.MemoryLimit = d, limit
			cfg.CommitInterval, cfg.OpenBytes = 100*time.Hour, 1<<40
			log.into(cfg)
		})
		time.Sleep(time.Second)
		synctest.Wait()
		if d.budget == nil || d.budget.Limit() != limit/4*3 || d.dbs != 4 {
			t.Fatalf("the backend has no budget of three quarters for four tasks: %v, %d", d.budget, d.dbs)
		}
		c.Hold(true)
		spread(c, 0, records)
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		p := a.Progress()
		layers := d.budget.Layers()
		if p.Memory.Uncommitted < layers || p.Memory.Uncommitted > layers+layers/4 {
			t.Errorf("%d bytes are uncommitted, want about %d", p.Memory.Uncommitted, layers)
		}
		if p.Records == 0 || p.Records >= records || p.Memory.Stops == 0 {
			t.Errorf("%d of %d records were processed, with %d stops", p.Records, records, p.Memory.Stops)
		}
		if p.Memory.Queued > limit/8+4*100_000 { // a batch each above
			t.Errorf("%d bytes wait in queues", p.Memory.Queued)
		}
		if log.count("memory limit is reached") == 0 {
			t.Error("nobody is told")
		}
		c.Hold(false)
		time.Sleep(time.Minute)
		if p = a.Progress(); p.Records != records || p.Commits == 0 {
			t.Errorf("%d of %d records were processed after, in %d commits", p.Records, records, p.Commits)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		p = a.Progress()
		if p.Memory.Uncommitted != 0 || p.Memory.Cached != 0 || p.Memory.Queued != 0 {
			t.Errorf("after the end %+v is in use", p.Memory)
		}
		if got := folded(c, "app-n-changelog"); len(got) != records {
			t.Errorf("%d keys in the changelog, want %d", len(got), records)
		}
	})
}

func TestTheLogAndTheProgressTellOfABufferThatHasSpilled(t *testing.T) {
	top := processor.NewTopology("app")
	ktable.From(top, "st", topic.Of[string, string]("in")).Suppress("held", ktable.UntilTimeLimit(time.Hour)).To(topic.Of[string, string]("out"))
	p, err := plan.GraphOf(top).Build()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		var log logBuffer
		a := app(t, c, p, log.into, func(cfg *engine.Config) { cfg.MemoryLimit = 1 << 20 })
		expect := func(spilled int64, spills, returns int) {
			t.Helper()
			time.Sleep(time.Minute)
			if n := a.Progress().Tasks[0].SpilledBuffers; n != spilled || log.count("no longer fits in memory") != spills || log.count("in memory again") != returns {
				t.Fatalf("%d buffers have spilled, want %d; the log:\n%s", n, spilled, log.buf.String())
			}
		}
		spread(c, 0, 100)
		expect(0, 0, 0)
		spread(c, 100, 15_000)
		expect(1, 1, 0)
		for range 2 { // the first sends all rows on, the second finds the buffer small
			c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Hour.Milliseconds()})
		}
		expect(0, 1, 1)
	})
}

// Stores that have committed what they hold must not keep others from work.
func TestTheMemoryLimitLeavesRoomForManyStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records = 40_000
		c := cluster(64)
		d := &budgeted{disk: newDisk("")}
		a := app(t, c, counting(t, "n"), func(cfg *engine.Config) {
			cfg.Stores, cfg.MemoryLimit, cfg.CommitInterval, cfg.OpenBytes = d, 1<<20, 100*time.Hour, 1<<40
		})
		for from := 0; from < records; from += records / 4 {
			spread(c, from, records/4)
			time.Sleep(time.Minute)
		}
		if p := a.Progress(); p.Records != records || p.Lag() != 0 {
			t.Errorf("%d of %d records were processed; %+v", p.Records, records, p.Memory)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
	})
}

// A worker that has nothing to commit itself waits for the commits of others.
func TestARoomierMemoryWakesTheWorkersThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(2)
		a := app(t, c, counting(t, "n"), func(cfg *engine.Config) {
			cfg.MemoryLimit, cfg.CommitInterval, cfg.OpenBytes = 1<<20, 100*time.Hour, 1<<40
		})
		time.Sleep(time.Second)
		c.Hold(true)
		for i := range 20_000 {
			c.Append("in", 0, plan.Raw{Key: fmt.Appendf(nil, "key-%06d", i), Value: []byte("v")})
		}
		time.Sleep(time.Second)
		c.Append("in", 1, plan.Raw{Key: []byte("other"), Value: []byte("v")})
		time.Sleep(time.Second)
		other := func() int64 { return a.Progress().Tasks[1].Records }
		if n := other(); n != 0 {
			t.Fatalf("%d records were processed with the memory full", n)
		}
		c.Hold(false)
		time.Sleep(time.Minute)
		if n := other(); n != 1 {
			t.Errorf("%d records were processed when there was room again, want 1", n)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
	})
}

func TestStateBeyondTheMemoryLimitIsReadInBatches(t *testing.T) {
	testkit.Sequential(t)
	synctest.Test(t, func(t *testing.T) {
		const keys = 30_000
		c := cluster(1)
		spread(c, 0, keys)
		spread(c, 0, keys)
		a := app(t, c, tasktest.Counting(t, "n"), func(cfg *engine.Config) { cfg.MemoryLimit = 1 << 20 })
		time.Sleep(time.Minute)
		if p := a.Progress().Tasks[0]; p.Records != 2*keys || p.StateMisses.Batched < keys*3/4 || p.StateMisses.Single == 0 {
			t.Errorf("%d records had %+v", p.Records, p.StateMisses)
		}
	})
}

// The tasks get their records one after the other, and then have nothing to do.
func TestIdleTasksGiveTheirCachesBackToOthers(t *testing.T) {
	testkit.Sequential(t)
	synctest.Test(t, func(t *testing.T) {
		const limit, tasks = 4 << 20, 4
		c := cluster(tasks)
		a := app(t, c, counting(t, "n"), func(cfg *engine.Config) {
			cfg.MemoryLimit, cfg.Workers, cfg.StoreOptions.ApplyBytes = limit, tasks, 1 // no layers wait beside the caches
		})
		for task := range int32(tasks) {
			for i := range 20_000 {
				if c.Append("in", task, plan.Raw{Key: fmt.Append(nil, i), Value: []byte("v")}); i%1000 == 999 {
					time.Sleep(time.Second) // synctest's clock
				}
			}
			if m := a.Progress().Memory; m.Cached < limit/16 || m.Cached > limit*3/8 {
				t.Errorf("%d tasks cache %d bytes", task+1, m.Cached)
			}
		}
	})
}

func TestTheCacheOfAGlobalTableGrowsWithItsLookupsAndWithinTheLimit(t *testing.T) {
	const rows, limit = 20_000, 16 << 20
	p := defined(t, func(top *processor.Topology) {
		table := ktable.Global(top, "rows", plain("g"))
		kstream.From(top, plain("in")).JoinGlobal(table, func(k, _ string) string { return k }, func(_, row string) string { return row }).To(plain("out"))
	})
	synctest.Test(t, func(t *testing.T) {
		c := cluster(2)
		c.Create("g", 1, nil)
		for i := range rows {
			setRow(c, fmt.Sprintf("key-%06d", i), strings.Repeat("v", 100))
		}
		a := app(t, c, p, func(cfg *engine.Config) { cfg.MemoryLimit = limit })
		time.Sleep(time.Second) // synctest's clock
		if cached := a.Progress().Memory.Cached; cached > 256<<10 {
			t.Errorf("%d bytes are cached before any lookup", cached)
		}
		for range 3 {
			spread(c, 0, rows)
			time.Sleep(time.Second)
		}
		if cached, n := a.Progress().Memory.Cached, len(c.Records(kafkaio.Partition{Topic: "out"})); cached < 1<<20 || cached > limit*3/16 || n != 3*rows {
			t.Errorf("%d bytes are cached after %d results", cached, n)
		}
	})
}

func TestTheLogTellsOfBatchesThatTakeHalfOfTheMemoryLimit(t *testing.T) {
	for valueBytes, want := range map[int]int{1000: 0, 40_000: 1} { // a batch has a hundred records
		synctest.Test(t, func(t *testing.T) {
			c := cluster(1)
			for range 500 {
				c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: make([]byte, valueBytes)})
			}
			var log logBuffer
			app(t, c, counting(t, "n"), log.into, func(cfg *engine.Config) { cfg.MemoryLimit = 4 << 20 })
			committed(t, c)
			if n := log.count("more than half of the memory limit"); n != want {
				t.Errorf("values of %d bytes: %d warnings, want %d", valueBytes, n, want)
			}
		})
	}
}

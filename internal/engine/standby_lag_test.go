// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/statetest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// A pair is an instance that runs the only task, and one that has its standby on a disk.
type pair struct {
	c             *kafkaiotest.Cluster
	disk          *disk
	first, second *engine.App
	read          atomic.Int64 // by the second, of changelogs
}

func newPair(t *testing.T, p *plan.Plan, first, second func(*engine.Config)) *pair {
	t.Helper()
	r := &pair{c: cluster(1), disk: newDisk("")}
	r.first = app(t, r.c, p, withStandbys("first", new(atomic.Int64), first))
	until(t, "the first runs the task", func() bool { return running(r.first) == 1 })
	r.second = app(t, r.c, p, withStandbys("second", &r.read, onDisk(r.disk), second))
	until(t, "the second has a standby", func() bool { return len(copies(r.second)) == 1 })
	return r
}

func asItIs(*engine.Config) {}

// rows counts those in the bases of the standby.
func (r *pair) rows() (n int) {
	r.disk.mu.Lock()
	defer r.disk.mu.Unlock()
	for _, b := range r.disk.bases {
		n += len(b.now.data)
	}
	return n
}

// failOver kills the first instance, and waits until the second has processed all.
func (r *pair) failOver(t *testing.T) {
	t.Helper()
	r.c.KillClient("first", false)
	until(t, "the second runs the task", func() bool { return running(r.second) == 1 })
	committed(t, r.c)
}

func TestTheBaseOfAStandbyLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newPair(t, counting(t, "n"), asItIs, asItIs)
		var writes atomic.Int64
		r.disk.mu.Lock()
		r.disk.fault = func(step, _ string) error {
			if step == "apply" {
				writes.Add(1)
			}
			return nil
		}
		r.disk.mu.Unlock()
		for range 70 {
			fillKeys(r.c, 100)
			time.Sleep(time.Second)
		}
		time.Sleep(2 * time.Second)
		if n := writes.Load(); n != 2 {
			t.Errorf("the base was written %d times in 72 s, want once in 30 s", n)
		}
		if use := r.second.Progress().Memory; use.Lagging == 0 || use.Lagging != use.Uncommitted {
			t.Errorf("the memory of the standby is not told as lagging: %+v", use)
		}
		before := r.read.Load()
		r.failOver(t)
		if n := r.read.Load() - before; n > 0 {
			t.Errorf("the task reads %d records that the standby had", n)
		}
		fillKeys(r.c, 100)
		committed(t, r.c)
		if diff := cmp.Diff(counts(100, 71), folded(r.c, "app-n-changelog")); diff != "" {
			t.Errorf("counts (-want +got):\n%s", diff)
		}
	})
}

func TestAStandbyWritesItsBaseEarlyWhenTasksLackMemoryOrMuchWaits(t *testing.T) {
	for _, full := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			budget := statestore.NewBudget(8 << 20)
			r := newPair(t, counting(t, "n"), asItIs, func(cfg *engine.Config) {
				cfg.StoreOptions.Budget, cfg.BaseLagBytes = budget, 10_000
			})
			fillKeys(r.c, 100)
			time.Sleep(2 * time.Second)
			if n := r.rows(); n != 0 {
				t.Fatalf("the base has %d rows at once", n)
			}
			want := 100
			if full {
				defer fillBudget(t, budget)()
			} else {
				want = 1000
				fillKeys(r.c, want)
			}
			time.Sleep(2 * time.Second)
			if n := r.rows(); n != want {
				t.Errorf("with full memory %v: the base has %d rows, want %d", full, n, want)
			}
		})
	}
}

// fillBudget takes all memory for layers, until the function that it returns is called.
func fillBudget(t *testing.T, budget *statestore.Budget) (free func()) {
	t.Helper()
	db, _ := statestore.Memory().Open("other")
	base, _ := db.Base("other")
	s, err := statetest.Open[*statestore.KeyValueStore[int64, []byte]](state.KeyValue[int64, []byte]("other"), base, statestore.Options{Budget: budget})
	if err == nil {
		err = s.Put(1, make([]byte, budget.Layers()), 0)
	}
	if statestore.CoreOf(s).Bytes(); err != nil || !budget.Full() {
		t.Fatalf("the budget is not full: %v", err)
	}
	return func() {
		if err := errors.Join(statestore.CoreOf(s).Close(), db.Close()); err != nil {
			t.Error(err)
		}
	}
}

// The last records of the first instance move the time far ahead, and are in the changelog but not committed. With
// heldBack, it also commits times at which it has not sent its closed windows yet.
func TestAStandbyLosesTheRowsThatHaveExpiredAndNoOthers(t *testing.T) {
	const records = 600
	run := func(t *testing.T, p *plan.Plan, crash, heldBack bool) (results map[string]string, rows int) {
		r := newPair(t, p, func(cfg *engine.Config) {
			if heldBack {
				cfg.EmitInterval = time.Hour
			}
		}, func(cfg *engine.Config) { cfg.BaseLagTime = 2 * time.Second })
		at, id := int64(0), 0
		add := func(after int64) {
			at, id = at+after, id+1
			r.c.Append("in", 0, plan.Raw{Key: []byte{byte('a' + id%3)}, Value: fmt.Appendf(nil, "%04d", id), Timestamp: at})
		}
		for i := range records {
			if i%20 == 0 {
				at += time.Minute.Milliseconds()
				time.Sleep(time.Second)
			}
			add(15)
		}
		time.Sleep(5 * time.Second)
		rows = r.rows()
		var hung atomic.Bool
		dead := make(chan struct{})
		r.c.Fault(func(step string, _ kafkaio.Partition) error {
			if crash && step == "commit" && !hung.Swap(true) {
				<-dead
			}
			return nil
		})
		add(1)
		add(1)
		add(time.Hour.Milliseconds())
		time.Sleep(5 * time.Second)
		if crash {
			r.c.KillClient("first", false)
			close(dead)
			r.failOver(t)
		}
		return lastResults(r.c), rows
	}
	for _, name := range []string{"tumbling, on update", "hopping, on close", "session, on update", "session, on close", "inner join", "outer join"} {
		t.Run(name, func(t *testing.T) {
			p := defined(t, func(top *processor.Topology) { windowedCases[name](top, kstream.From(top, plain("in"))) })
			var want map[string]string
			synctest.Test(t, func(t *testing.T) {
				var rows int
				if want, rows = run(t, p, false, false); rows < 3 || rows > records/10 {
					t.Errorf("the standby has %d rows, want those of the last of 30 minutes", rows)
				}
			})
			for _, heldBack := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					got, _ := run(t, p, true, heldBack)
					if diff := cmp.Diff(want, got); diff != "" || len(want) < 50 {
						t.Errorf("held back %v: %d results (-without +with a crash):\n%s", heldBack, len(want), diff)
					}
				})
			}
		})
	}
}

// windowsAndTotals has a store whose changelog is deleted from the front, and one that only grows.
func windowsAndTotals(t *testing.T, name string) *plan.Plan {
	return defined(t, func(top *processor.Topology) {
		in := kstream.From(top, plain("in"))
		windowedCases[name](top, in)
		in.GroupByKey().Count("n")
	})
}

// hurry adds a minute of records, of which a changelog of windows keeps the last ones.
func hurry(c *kafkaiotest.Cluster, minute int) {
	for i := minute * 100; i < (minute+1)*100; i++ {
		c.Append("in", 0, plan.Raw{Key: []byte{byte('a' + i%3)}, Value: fmt.Appendf(nil, "%04d", i), Timestamp: int64(i/10*6000 + i%10*15)})
		if i%10 == 9 {
			time.Sleep(60 * time.Millisecond)
		}
	}
}

func purging(cfg *engine.Config) { cfg.PurgeInterval = 100 * time.Millisecond }

func TestStoresAreKeptIfTheChangelogLacksOnlyExpiredRows(t *testing.T) {
	for _, name := range []string{"tumbling, on update", "hopping, on close", "session, on close", "inner join"} {
		p := windowsAndTotals(t, name)
		var want map[string]string
		synctest.Test(t, func(t *testing.T) {
			c := cluster(1)
			app(t, c, p)
			for minute := range 6 {
				hurry(c, minute)
			}
			committed(t, c)
			want = lastResults(c)
		})
		check := func(t *testing.T, c *kafkaiotest.Cluster, d *disk) {
			hurry(c, 5)
			committed(t, c)
			if diff := cmp.Diff(want, lastResults(c)); diff != "" || len(d.causes) > 0 {
				t.Errorf("set aside: %q; results (-want +got):\n%s", d.causes, diff)
			}
		}
		t.Run(name+", of a standby", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newPair(t, p, purging, asItIs)
				for minute := range 5 {
					hurry(r.c, minute)
				}
				r.failOver(t)
				check(t, r.c, r.disk)
			})
		})
		t.Run(name+", after a crash", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, d := cluster(1), newDisk("")
				a := app(t, c, p, onDisk(d), purging)
				hurry(c, 0)
				time.Sleep(time.Minute) // the bases are flushed
				for minute := 1; minute < 5; minute++ {
					hurry(c, minute)
				}
				d.crash()
				c.Kill(false)
				_ = closeApp(a)
				d.recover(false)
				app(t, c, p, onDisk(d), purging)
				check(t, c, d)
			})
		})
	}
}

func TestStoresAreSetAsideIfTheChangelogLacksRowsThatMayBeOpen(t *testing.T) {
	for _, loaded := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newPair(t, windowsAndTotals(t, "tumbling, on update"), asItIs, asItIs)
			add := func(at int64) {
				r.c.Append("in", 0, plan.Raw{Key: []byte("a"), Value: []byte("v"), Timestamp: at})
				time.Sleep(200 * time.Millisecond)
			}
			add(1000)
			until(t, "the standby has just looked", func() bool { return r.read.Load() > 0 })
			if loaded {
				time.Sleep(time.Minute)
				if err := closeApp(r.second); err != nil {
					t.Fatal(err)
				}
			}
			add(1001)
			add(1002)
			log := kafkaio.Partition{Topic: "app-st-changelog"}
			records := r.c.Records(log)
			r.c.DeleteBefore(log, records[len(records)-1].Offset)
			if loaded {
				app(t, r.c, windowsAndTotals(t, "tumbling, on update"), withStandbys("again", &r.read, onDisk(r.disk)))
			}
			time.Sleep(5 * time.Second)
			r.disk.mu.Lock()
			defer r.disk.mu.Unlock()
			if len(r.disk.causes) != 1 {
				t.Errorf("with the rows in the base %v: set aside for %q, want once", loaded, r.disk.causes)
			}
		})
	}
}

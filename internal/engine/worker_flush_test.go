// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// All sleeps in this file are on the clock of the bubble.

// A syncingDisk takes 20 ms for each flush, and counts them.
type syncingDisk struct {
	statestore.Backend
	flushes *atomic.Int64
}

type syncingDB struct {
	statestore.DB
	flushes *atomic.Int64
}

type syncingBase struct {
	statestore.BackingStore
	flushes *atomic.Int64
}

func (d syncingDisk) Open(path string) (statestore.DB, error) {
	db, err := d.Backend.Open(path)
	return syncingDB{db, d.flushes}, err
}

func (d syncingDB) Base(name string) (statestore.BackingStore, error) {
	b, err := d.DB.Base(name)
	return syncingBase{b, d.flushes}, err
}

func (b syncingBase) Flush() error {
	time.Sleep(20 * time.Millisecond)
	b.flushes.Add(1)
	return b.BackingStore.Flush()
}

func TestRecordsComeBetweenTheFlushesOfManyTasks(t *testing.T) {
	const tasks, lag = 32, 10 * time.Second
	for name, tt := range map[string]struct {
		flow        bool
		longestWait time.Duration
	}{"in a flow": {true, 20 * time.Millisecond}, "without further records": {false, 0}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var flushes, longest atomic.Int64
				c := cluster(tasks)
				app(t, c, defined(t, func(top *processor.Topology) {
					kstream.From(top, plain("in"), anyPartition).Peek(func(r processor.Record[string, string]) {
						longest.Store(max(longest.Load(), time.Now().UnixMilli()-r.Timestamp))
					}).GroupByKey().Count("n")
				}), func(cfg *engine.Config) {
					cfg.Workers, cfg.Stores, cfg.CommitInterval, cfg.BaseLagTime = 1, syncingDisk{statestore.Memory(), &flushes}, lag, lag
				})
				time.Sleep(5 * time.Second)
				flushes.Store(0)
				for i := range 1750 { // until 2.5 s after the second commit
					if tt.flow || i < tasks {
						c.Append("in", int32(i%tasks), plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().UnixMilli()})
					}
					time.Sleep(10 * time.Millisecond)
				}
				if wait := time.Duration(longest.Load()) * time.Millisecond; flushes.Load() < tasks || wait > tt.longestWait {
					t.Errorf("%d flushes of %d tasks; a record has waited for %v", flushes.Load(), tasks, wait)
				}
			})
		})
	}
}

func TestTheFlushesOfVeryManyTasksEndInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tasks, lag = 200, 8 * time.Second
		var flushes atomic.Int64
		c := cluster(tasks)
		app(t, c, counting(t, "n"), func(cfg *engine.Config) {
			cfg.Workers, cfg.Stores, cfg.BaseLagTime = 1, syncingDisk{statestore.Memory(), &flushes}, lag
		})
		time.Sleep(5 * time.Second)
		flushes.Store(0)
		for i := range int32(tasks) {
			c.Append("in", i, plan.Raw{Key: []byte("k"), Value: []byte("v")})
		}
		time.Sleep(3*time.Second + lag/4 + tasks*20*time.Millisecond)
		if flushes.Load() != tasks {
			t.Errorf("%d of %d tasks are flushed", flushes.Load(), tasks)
		}
	})
}

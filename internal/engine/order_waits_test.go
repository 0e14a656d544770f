// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// All sleeps in this file are on the clock of the bubble.

type texts = *kstream.KStream[string, string]

const backlogRecords = 4000

// onBacklog starts two workers on an old backlog in four partitions. Its keys are the numbers of the partitions. It goes through
// steps, and then through a repartition topic to windows. The topic "other" has 2000 records.
func onBacklog(t *testing.T, stores statestore.Backend, steps func(*processor.Topology, texts) texts) *engine.App {
	c, began := cluster(4), time.Now().Add(-72*time.Hour).UnixMilli()
	c.Create("other", 1, nil)
	for i := range int64(backlogRecords) {
		r := plan.Raw{Key: fmt.Append(nil, i%4), Value: fmt.Append(nil, i), Timestamp: began + i*250}
		if c.Append("in", int32(i%4), r); i < 2000 {
			c.Append("other", 0, r)
		}
	}
	return app(t, c, defined(t, func(top *processor.Topology) {
		in := kstream.From(top, plain("in"), anyPartition).Peek(func(processor.Record[string, string]) { time.Sleep(time.Millisecond) })
		steps(top, in).GroupBy("by", func(_, _ string) string { return "all" }).
			Windowed(window.Tumbling(time.Second).Grace(10 * time.Second)).Count("seconds")
	}), func(cfg *engine.Config) {
		cfg.Workers, cfg.Stores, cfg.CommitInterval, cfg.BaseLagTime = 2, stores, time.Second, 2*time.Second
	})
}

// slowDisk takes a second for each of the first flushes of one task.
type slowDisk struct {
	statestore.Backend
}

type slowDB struct {
	statestore.DB
	flushes *int
}

type slowBase struct {
	statestore.BackingStore
	flushes *int
}

func (d slowDisk) Open(path string) (statestore.DB, error) {
	db, err := d.Backend.Open(path)
	if strings.HasSuffix(path, "in-0") {
		db = slowDB{db, new(int)}
	}
	return db, err
}

func (d slowDB) Base(name string) (statestore.BackingStore, error) {
	b, err := d.DB.Base(name)
	return slowBase{b, d.flushes}, err
}

func (b slowBase) Flush() error {
	if *b.flushes++; *b.flushes <= 30 {
		time.Sleep(time.Second)
	}
	return b.BackingStore.Flush()
}

func TestASlowWriterMakesNoRecordLate(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *engine.App{
		"a worker is never idle": func(t *testing.T) *engine.App {
			return onBacklog(t, statestore.Memory(), func(top *processor.Topology, in texts) texts {
				kstream.From(top, plain("other")).Foreach(func(processor.Record[string, string]) { time.Sleep(10 * time.Millisecond) })
				return in
			})
		},
		"a worker flushes many stores": func(t *testing.T) *engine.App {
			return onBacklog(t, slowDisk{statestore.Memory()}, func(_ *processor.Topology, in texts) texts {
				for i := range 10 {
					in.GroupByKey().Count(fmt.Sprint("count", i))
				}
				return in
			})
		},
		"the instance is paused": func(t *testing.T) *engine.App {
			a := onBacklog(t, statestore.Memory(), func(_ *processor.Topology, in texts) texts { return in })
			for range 20 {
				time.Sleep(103 * time.Millisecond)
				a.Pause()
				time.Sleep(10 * time.Second)
				a.Resume()
			}
			return a
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := start(t)
				time.Sleep(3 * time.Minute)
				p := a.Progress()
				for _, at := range p.Tasks {
					if len(at.Dropped) > 0 || p.Records < 2*backlogRecords {
						t.Errorf("task %s has dropped %v; all have processed %d records", at.ID, at.Dropped, p.Records)
					}
				}
				if err := closeApp(a); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

func TestOtherWritersGoOnBesideOneThatHangs(t *testing.T) {
	for _, inCall := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var passed atomic.Int64
			release := make(chan struct{})
			hang := func(v string) string {
				if passed.Add(1); v == "100" {
					<-release
				}
				return v
			}
			a := onBacklog(t, statestore.Memory(), func(_ *processor.Topology, in texts) texts {
				if inCall {
					return in.MapValuesAsync(64, func(_ context.Context, _, v string) (string, error) { return hang(v), nil })
				}
				return in.MapValues(hang)
			})
			time.Sleep(20 * time.Second)
			if passed.Load() < backlogRecords/4 {
				t.Errorf("in a call: %t: only %d records have passed", inCall, passed.Load())
			}
			close(release)
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
		})
	}
}

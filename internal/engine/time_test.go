// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
)

// An hour of virtual time: ten minutes without a broker are no idle time.
func TestAnOutageClosesNoWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkaiotest.New("cluster-1")
		c.Create("a", 1, nil)
		c.Create("b", 1, nil)
		c.Create("out", 1, nil)
		var stream atomic.Int64
		p := joined(t, func(env plan.Env, next entry) entry {
			env.AtTime(&plan.Node{Op: "w", ID: 2}, nil, func(at int64) error { stream.Store(at); return nil })
			return next
		})
		a := app(t, c, p, func(cfg *engine.Config) { cfg.SourceIdleness = time.Minute })
		c.Append("a", 0, plan.Raw{Key: []byte("k"), Timestamp: 1_000_000})
		c.Append("b", 0, plan.Raw{Key: []byte("k"), Timestamp: 1_000_000})
		c.Skip(kafkaio.Partition{Topic: "b"}, 3) // the marker of a transaction, say
		time.Sleep(55 * time.Second)
		synctest.Wait()
		if stream.Load() != 0 {
			t.Fatalf("time went on to %d within a minute", stream.Load())
		}
		c.Away(true)
		time.Sleep(10 * time.Minute)
		c.Away(false)
		time.Sleep(55 * time.Second)
		synctest.Wait()
		if stream.Load() != 0 {
			t.Fatalf("the outage let time go on to %d", stream.Load())
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if elapsed := stream.Load() - 1_000_000; elapsed < 60_000 || elapsed > 66_000 {
			t.Errorf("time went on by %d ms, want a little more than a minute", elapsed)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
	})
}

// Markers and what compaction left out look like records that are still to come.
func TestATaskDoesNotWaitForAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkaiotest.New("cluster-1")
		c.Create("a", 1, nil)
		c.Create("b", 1, nil)
		c.Create("out", 1, nil)
		c.Skip(kafkaio.Partition{Topic: "b"}, 5)
		for i := range 3 {
			c.Append("a", 0, plan.Raw{Key: []byte{byte(i)}, Timestamp: int64(i)})
		}
		a := app(t, c, joined(t))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if n := len(c.Records(kafkaio.Partition{Topic: "out"})); n != 3 {
			t.Errorf("%d records came out, want 3", n)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
	})
}

func TestAppOrdersItsInputsAndRestoresTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkaiotest.New("cluster-1")
		c.Create("a", 1, nil)
		c.Create("b", 1, nil)
		c.Create("out", 1, nil)
		const n = 1000
		for i := range int64(n) {
			c.Append("a", 0, plan.Raw{Key: []byte("a"), Value: []byte("v"), Timestamp: 2 * i})
			c.Append("b", 0, plan.Raw{Key: []byte("b"), Value: []byte("v"), Timestamp: 2*i + 1})
		}
		first := app(t, c, joined(t), func(cfg *engine.Config) { cfg.QueueBytes = 100 })
		until(t, "all processed", func() bool { return first.Progress().Records == 2*n })
		if err := closeApp(first); err != nil {
			t.Fatal(err)
		}
		for i, r := range c.Records(kafkaio.Partition{Topic: "out"}) {
			if r.Timestamp != int64(i) {
				t.Fatalf("record %d has time %d: the inputs are not in order", i, r.Timestamp)
			}
		}
		var stream atomic.Int64
		p := joined(t, func(env plan.Env, next entry) entry {
			return func(r rec) error { stream.Store(env.StreamTime()); return next(r) }
		})
		second := app(t, c, p)
		c.Append("a", 0, plan.Raw{Key: []byte("a"), Timestamp: 5})
		until(t, "the late record", func() bool { return second.Progress().Records == 1 })
		synctest.Wait()
		if stream.Load() != 2*n-1 {
			t.Errorf("stream time after a restart is %d, want %d", stream.Load(), 2*n-1)
		}
		if err := closeApp(second); err != nil {
			t.Fatal(err)
		}
	})
}

func TestTimesAreTakenUpFromBrokers(t *testing.T) {
	onBrokers(t, func(t *testing.T, b target) {
		b.create(t, 1, "times-in", "times-out")
		var first, observed atomic.Int64 // as a task finds them with its first record
		topology := func() *plan.Plan {
			g := plan.NewGraph("times")
			g.Add(operator("see", func(env plan.Env, next entry) entry {
				seen := env.Observed(&plan.Node{Name: "see"})
				return func(r rec) error {
					first.CompareAndSwap(0, env.StreamTime())
					observed.CompareAndSwap(0, *seen)
					*seen = max(*seen, r.Time)
					return nil
				}
			}), g.Add(source("times-in")))
			return build(t, g)
		}
		cl := b.client(t, kgo.DefaultProduceTopic("times-in"))
		for _, ts := range []int64{7_000_000, 5_000_000} {
			first.Store(0)
			observed.Store(0)
			r := &kgo.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: time.UnixMilli(ts)}
			if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			a := (&process{b: b}).start(t, topology())
			waitFor(t, "the record", func() bool { return a.Progress().Records == 1 })
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
		}
		if first.Load() != 7_000_000 || observed.Load() != 7_000_000 {
			t.Errorf("stream time %d, observed %d with a late record after a restart; want 7000000", first.Load(), observed.Load())
		}
	})
}

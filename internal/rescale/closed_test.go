// SPDX-License-Identifier: Apache-2.0

package rescale_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

const day = 24 * time.Hour

// finalCounts counts the orders in windows of all kinds, and notes the final results.
func (s *shop) finalCounts() *processor.Topology {
	top := processor.NewTopology(s.way.Group)
	orders := kstream.From(top, topic.Of[string, int64](s.topic("orders"))).GroupByKey()
	keep := func(name string, counts *ktable.KTable[window.Key[string], int64]) {
		kstream.FromTable(counts).Foreach(func(r processor.Record[window.Key[string], opt.V[int64]]) {
			s.note(r.Value.Value, name, r.Key.Key, r.Key.Start-s.begin)
		})
	}
	for name, spec := range map[string]window.TimeSpec{
		"tumbling": window.Tumbling(6 * time.Hour), "slices": window.Hopping(16*time.Hour, time.Hour),
		"sliding": window.Sliding(3 * time.Hour), "sliding-slices": window.Sliding(3 * day), "calendar": window.Days(time.UTC),
	} {
		keep(name, orders.Windowed(spec).Emit(window.OnClose).Count(name))
		keep(name+"-kept", orders.Windowed(spec).Emit(window.OnClose).Count(name+"-kept", ktable.Retention(30*day)))
		keep(name+"-held", orders.Windowed(spec).Count(name+"-held").Suppress(name+"-buffer", ktable.UntilWindowCloses()))
	}
	kstream.FromTable(orders.Sessions(window.Session(90*time.Minute)).Emit(window.OnClose).Count("sessions", ktable.Retention(30*day))).
		Foreach(func(r processor.Record[window.SessionKey[string], opt.V[int64]]) {
			s.note(r.Value.Value, "sessions", r.Key.Key, r.Key.Start-s.begin)
		})
	return top
}

// sendHours sends orders in the hours from first to last. Their keys are those of some partitions out of three.
func (s *shop) sendHours(first, last int, partitions func(int32) bool) {
	var list []*kgo.Record
	for hour := first; hour <= last; hour++ {
		for i := range 12 {
			if (hour+i)%7 > 0 && partitions(kafkaio.PartitionFor([]byte(customer(i)), 3)) {
				list = append(list, s.record("orders", customer(i), i, int64(hour)*time.Hour.Milliseconds()))
			}
		}
	}
	s.produce(list...)
}

func all(int32) bool       { return true }
func behind(p int32) bool  { return p == 0 }
func leading(p int32) bool { return p != 0 }

func TestWindowsThatHadClosedInTheirOldTaskStayClosed(t *testing.T) {
	t.Parallel()
	results := func(t *testing.T, way kafkaio.Config, first, second int32) map[string][]int64 {
		s := newShop(t, way, 3)
		s.begin = time.Now().Add(-9 * day).Truncate(day).UnixMilli()
		rescaleTo := func(n int32) {
			if o := s.options(n); n > 0 {
				o.RewriteInputs = n < 3
				s.rescale(o)
			}
		}
		s.sendHours(0, 10, all)
		s.sendHours(11, 110, leading)
		s.runTo(s.finalCounts(), processor.End{})
		s.sendHours(20, 21, leading) // late
		rescaleTo(first)
		s.sendHours(22, 50, all) // late, except for the keys that are behind
		s.runTo(s.finalCounts(), processor.End{})
		rescaleTo(second)
		s.sendHours(51, 110, behind)
		s.sendHours(111, 130, all)
		s.runTo(s.finalCounts(), processor.End{Finish: true})
		return s.results
	}
	want := results(t, bundled(t), 0, 0)
	if len(want) < 10_000 {
		t.Fatalf("a run without a rescale has only %d results", len(want))
	}
	for _, c := range []struct {
		cluster       func(*testing.T) kafkaio.Config
		first, second int32
	}{{bundled, 4, 2}, {kafka, 2, 6}} {
		t.Run(fmt.Sprint(c.first, c.second), func(t *testing.T) {
			t.Parallel()
			if diff := cmp.Diff(want, results(t, c.cluster(t), c.first, c.second)); diff != "" {
				t.Errorf("without a rescale (-), with it (+):\n%.3000s", diff)
			}
		})
	}
}

func TestWindowsOpenAgainAfterAReset(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 3)
	s.sendHours(-9, -8, all)
	s.sendHours(-7, -5, leading)
	read := s.runTo(s.timedByKafka(), processor.End{}).Read[s.topic("orders")]
	o := s.options(1)
	o.RewriteInputs = true
	s.rescale(o)

	_, err := s.admin.DeleteTopic(s.ctx, s.way.Group+"-seconds-changelog")
	s.must(err)
	var start kadm.Offsets
	start.Add(kadm.Offset{Topic: s.topic("orders"), LeaderEpoch: -1, Metadata: task.NewMetadata()})
	s.must(s.admin.CommitAllOffsets(s.ctx, s.way.Group, start))
	s.wantAllRead(s.timedByKafka(), read)
}

func TestWindowsOfAnOlderReleaseAreNotMerged(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 3)
	s.runTo(s.timedByKafka(), processor.End{})
	c, err := kafkaio.Open(s.way)
	s.must(err)
	defer c.Close()
	topics, err := c.AllTopics(s.ctx)
	s.must(err)
	var l layout.Layout
	s.must(layout.Load(s.ctx, c, plan.LayoutTopic(s.way.Group), topics, &l))
	l.OwnTime = nil
	s.must(layout.Save(s.ctx, c, plan.LayoutTopic(s.way.Group), &l))
	s.refused(s.options(4), "start it once, built with this release")
	s.rescale(s.options(6))
}

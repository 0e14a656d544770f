// SPDX-License-Identifier: Apache-2.0

package rescale_test

import (
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func (s *shop) runTo(top *processor.Topology, end processor.End) processor.Summary {
	s.t.Helper()
	app, err := processor.Start(s.ctx, top, processor.Config{Brokers: s.way.Brokers, Dial: s.way.Dialer, End: &end, Logger: slog.New(slog.DiscardHandler)})
	s.must(err)
	summary, err := app.AwaitEnd(s.ctx)
	s.must(err)
	s.must(app.Close(s.ctx))
	return summary
}

// wantAllRead finishes the application, which must read n orders and drop none.
func (s *shop) wantAllRead(top *processor.Topology, n int64) {
	s.t.Helper()
	if got := s.runTo(top, processor.End{Finish: true}); got.Read[s.topic("orders")] != n || len(got.Dropped) > 0 {
		s.t.Errorf("the run after the rescale:\n%v\nwant %d records read, and none dropped", got, n)
	}
}

func (s *shop) countSeconds(orders *kstream.KStream[string, int64]) {
	orders.GroupByKey().Windowed(window.Tumbling(time.Second)).Count("seconds")
}

// sendHistory sends the orders from first up to end. An order's value is its second, and all have the same timestamp.
func (s *shop) sendHistory(first, end int) {
	var history []*kgo.Record
	for i := first; i < end; i++ {
		history = append(history, s.record("orders", strconv.Itoa(i), i, 0))
	}
	s.produce(history...)
}

func (s *shop) second(n int64) time.Time { return time.UnixMilli(s.begin + 1000*n) }

func (s *shop) timedByField() *processor.Topology {
	top := processor.NewTopology(s.way.Group)
	s.countSeconds(kstream.From(top, topic.Of[string, int64](s.topic("orders")).Time(s.second)))
	return top
}

func (s *shop) timedByProcessor() *processor.Topology {
	top := processor.NewTopology(s.way.Group)
	s.countSeconds(kstream.From(top, topic.Of[string, int64](s.topic("orders"))).
		ProcessValues("retime", func(pc *processor.Context[string, int64], r processor.Record[string, int64]) error {
			r.Timestamp = s.second(r.Value).UnixMilli()
			return pc.Forward(r)
		}))
	return top
}

func TestABackfillWithoutItsTimestampsIsNotMergedOutOfOrder(t *testing.T) {
	for name, c := range map[string]struct {
		topology  func(*shop) *processor.Topology
		processed int
	}{
		"a small gap":       {(*shop).timedByField, 30},
		"nothing processed": {(*shop).timedByField, 0},
		"a processor":       {(*shop).timedByProcessor, 30},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, bundled(t), 3)
			s.sendHistory(0, c.processed)
			s.runTo(c.topology(s), processor.End{})
			s.sendHistory(c.processed, 200)
			s.refused(s.options(5), "a multiple of 3")
			s.rescale(s.options(6))
			s.refused(s.options(7), "a multiple of 6") // the records are now in the backlog topic
			s.wantAllRead(c.topology(s), int64(200-c.processed))
			s.rescale(s.options(7))
		})
	}
}

func TestRecordsAreMergedIfTheirTimestampsAreConfirmed(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 3)
	s.runTo(s.timedByField(), processor.End{})
	for i := range 20 {
		s.produce(s.record("orders", strconv.Itoa(i), i, int64(i)*1000))
	}
	o := s.options(5)
	o.OrderedByTimestamp = true
	s.rescale(o)
	s.wantAllRead(s.timedByField(), 20)
}

func (s *shop) timedByKafka() *processor.Topology {
	top := processor.NewTopology(s.way.Group)
	s.countSeconds(kstream.From(top, topic.Of[string, int64](s.topic("orders"))))
	return top
}

func TestUnreadRecordsOfATaskWithoutATimeDoNotBecomeLate(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 3)
	s.sendHours(-9, -5, leading)
	s.runTo(s.timedByKafka(), processor.End{})
	s.sendHours(-9, -5, behind)
	s.refused(s.options(4), "would make them late")
	s.runTo(s.timedByKafka(), processor.End{})
	s.rescale(s.options(4))
}

func TestUnreadRecordsDoNotBecomeLateBehindAnEarlierBacklog(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 3)
	s.runTo(s.timedByKafka(), processor.End{})
	s.sendHours(-9, -5, leading)
	s.rescale(s.options(6))
	s.sendHours(-9, -5, behind)
	s.refused(s.options(7), "would make them late")
}

func TestAGrownInputIsNotSortedBlindlyAfterAReset(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t), 4)
	s.client = overThree
	s.sendHistory(0, 50)
	var start kadm.Offsets
	for n := range int32(4) {
		start.AddOffset(s.topic("orders"), n, 0, -1)
	}
	s.must(s.admin.CommitAllOffsets(s.ctx, s.way.Group, start))
	o := s.options(4)
	o.RewriteInputs = true
	s.refused(o, "pass --ordered-by-timestamp")
}

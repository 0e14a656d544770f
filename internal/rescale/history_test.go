// SPDX-License-Identifier: Apache-2.0

package rescale_test

import (
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func TestABackfillWithoutItsTimestampsIsNotMergedOutOfOrder(t *testing.T) {
	const records = 300
	s := newShop(t, bundled(t), 3)
	minute := func(n int64) time.Time { return time.UnixMilli(s.begin).Add(time.Duration(n-2*records) * time.Minute) }
	top := processor.NewTopology(s.way.Group)
	kstream.From(top, topic.Of[string, int64](s.topic("orders")).Time(minute)).GroupByKey().Windowed(window.Tumbling(time.Minute)).Count("minutes")
	runTo := func(end processor.End) processor.Summary {
		app, err := processor.Start(s.ctx, top, processor.Config{Brokers: s.way.Brokers, Dial: s.way.Dialer, End: &end, Logger: slog.New(slog.DiscardHandler)})
		s.must(err)
		summary, err := app.AwaitEnd(s.ctx)
		s.must(err)
		s.must(app.Close(s.ctx))
		return summary
	}
	var history []*kgo.Record
	for i := range records {
		history = append(history, s.record("orders", strconv.Itoa(i), i, 0))
	}
	s.produce(history...)
	runTo(processor.End{Time: minute(records / 3)})

	s.refused(s.options(5), "a multiple of 3")
	s.rescale(s.options(6))
	if got := runTo(processor.End{Finish: true}); got.Read[s.topic("orders")] != records*2/3 || len(got.Dropped) > 0 {
		t.Errorf("the run after the rescale:\n%v\nwant %d records read, and none dropped", got, records*2/3)
	}
}

// SPDX-License-Identifier: Apache-2.0

package rescale_test

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// An open transaction holds time back in one partition, so the application stops with records that wait for their turn.
func TestRecordsThatWaitForTheirTurnKeepItThroughARescale(t *testing.T) {
	const records, open = 600, 300
	s := newShop(t, bundled(t), 3)
	top := processor.NewTopology(s.way.Group)
	kstream.From(top, topic.Of[string, int64](s.topic("orders"))).SelectKey(func(_ string, v int64) int64 { return v % 2 }).Repartition("by").
		Process("seen", func(_ *processor.Context[int64, int64], r processor.Record[int64, int64]) error {
			s.note(r.Value, r.Key)
			return nil
		})
	seen := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.results["0\n"]) + len(s.results["1\n"])
	}
	runUntil := func(what string, holds func(*processor.App) bool) {
		app, err := processor.Start(s.ctx, top, processor.Config{Brokers: s.way.Brokers, Dial: s.way.Dialer, Logger: slog.New(slog.DiscardHandler)})
		s.must(err)
		testkit.Until(t, what, func() bool { return holds(app) })
		s.must(app.Close(s.ctx))
	}
	var early, held []*kgo.Record
	for i := range records {
		r := s.record("orders", "key", i, int64(i))
		if r.Partition = int32(i % 3); r.Partition == 2 && i >= open {
			held = append(held, r)
		} else {
			early = append(early, r)
		}
	}
	s.client = []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	s.produce(early...)
	txn := s.newClient(append(s.client, kgo.TransactionalID("held"))...)
	s.must(txn.BeginTransaction())
	s.must(txn.ProduceSync(s.ctx, held...).FirstErr())

	runUntil("the records before the transaction arrive", func(app *processor.App) bool {
		return seen() >= open && app.Progress().Records == int64(len(early)+seen())
	})
	if seen() != open {
		t.Fatalf("%d records have passed the open transaction", seen()-open)
	}
	s.must(txn.EndTransaction(s.ctx, kgo.TryCommit))
	s.rescale(s.options(5))
	runUntil("all arrive", func(app *processor.App) bool { return seen() >= records && s.hasRead(app) })
	for key, values := range s.results {
		if !slices.IsSorted(values) || len(slices.Compact(slices.Clone(values))) != len(values) || len(values) != records/2 {
			t.Errorf("key %s has %v, want %d different ones in order", key, values, records/2)
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package trial_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/trial"
)

// takeSavepoint saves the stopped application, and returns the directory.
func (s *shop) takeSavepoint() string {
	cluster, dir := must(topicadmin.Connect(kafkaio.Config{Brokers: s.cfg.Brokers, Group: s.app}, func(string) {})), s.TempDir()
	defer cluster.Close()
	must(savepoint.Take(s.Context(), cluster, dir, savepoint.Options{
		Pause: func(ctx context.Context, cut func(context.Context) error) error { return cut(ctx) }, Progress: func(int64) {},
	}))
	return dir
}

func TestASavepointStandsInForDeletedInput(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	s.produce(900)
	s.deploy(s.topology(buggy), processor.End{})
	from := trial.Options{Savepoint: s.takeSavepoint()}
	s.produce(600)
	s.deploy(s.topology(buggy), processor.End{})
	s.deleteBefore("orders", 300)

	report, rows := s.try(s.topology(fixed), from)
	fixedLater := func(o order) int64 {
		if o.ID < 900 {
			return buggy(o)
		}
		return fixed(o)
	}
	s.wantRows(rows, model(s.orders, buggy, s.closedBy()), model(s.orders, fixedLater, s.closedBy()), 0, math.MaxInt64)
	if store, topic := s.result(report, "store totals"), s.result(report, "totals"); report.Records != 600 || store.Changed != topic.Changed || store.Equal != topic.Equal {
		t.Errorf("want 600 records, and equal counts for the store and its topic:\n%v", report)
	}
	s.deleteBefore("orders", 301)
	if _, err := millrace.Trial(t.Context(), s.topology(fixed), s.cfg, from); err == nil || !strings.Contains(err.Error(), "use a later one") {
		t.Errorf("Trial = %v, want an error about the lost input", err)
	}
}

func TestDuplicatesOfRecordsBeforeASavepointAreDropped(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	topology := func() *processor.Topology {
		t, orders := s.source()
		orders.DropDuplicates("seen", time.Hour, func(_ string, o order) int64 { return o.Cents }).
			MapValues(func(o order) int64 { return o.Cents }).To(s.numbers("prices"))
		return t
	}
	s.partitions = 1 // all orders have one key
	must(s.admin.DeleteTopic(t.Context(), s.name("orders")))
	must(s.admin.CreateTopic(t.Context(), 1, 1, nil, s.name("orders")))
	s.produce(200)
	s.deploy(topology(), processor.End{})
	from := trial.Options{Savepoint: s.takeSavepoint()}
	s.produce(200)
	s.deploy(topology(), processor.End{})
	if report := s.wantNoDifference(topology(), from); s.result(report, "prices").Equal < 50 {
		t.Errorf("want the later prices compared:\n%v", report)
	}
}

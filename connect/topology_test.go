// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit/connecttest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestAProgramRunsItsConnectorsAndGoesOnAfterARestart(t *testing.T) {
	t.Parallel()
	t.Run("with the bundled broker", func(t *testing.T) { tally(t, millrace.Config{Data: t.TempDir()}) })
	t.Run("on a cluster that lacks the source's topic", func(t *testing.T) {
		b := connecttest.Broker(t)
		b.CreateTopic("totals", 2)
		tally(t, millrace.Config{Brokers: []string{b.Addr}})
	})
}

func tally(t *testing.T, cfg millrace.Config) {
	type total struct{ Count int64 }
	to := newStore()
	for _, count := range []int{3, 5} {
		top := processor.NewTopology("tally")
		in, out := topic.Of[int64, string]("numbers"), topic.Of[int64, total]("totals")
		connect.Source(top, in, &numbers{Parts: 2, Count: count}, connect.With("tasks.max", "2"))
		kstream.From(top, in).GroupByKey().Count("counts").MapValues(func(n int64) total { return total{n} }).To(out)
		connect.Sink(top, out, storing{to: to, Whole: true}, connect.With("offset.flush.interval.ms", "10"))

		cfg.Engine = processor.Config{Guarantee: processor.ExactlyOnce, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
		i, err := millrace.Start(t.Context(), top, cfg)
		must(t, err)
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(i.App.Collector())
		connecttest.Await(t, "the totals", func() error {
			for key := range 2 {
				if rows := to.all(); !slices.Contains(rows, fmt.Sprintf(`totals %d {"Count":%d}`, key, count)) {
					return errors.Join(fmt.Errorf("the rows are %q", rows), i.App.Err())
				}
			}
			return nil
		})
		families, err := registry.Gather()
		must(t, err)
		if !strings.Contains(fmt.Sprint(families), "tally-numbers-source") {
			t.Error("the application's metrics lack those of its source")
		}
		must(t, i.Close(t.Context()))
	}
	if rows := to.all(); len(slices.Compact(slices.Sorted(slices.Values(rows)))) != len(rows) || strings.Contains(fmt.Sprint(rows), `"Count":6`) {
		t.Errorf("something was counted or written twice: %q", rows)
	}
}

func TestAConnectorThatCannotRunIsAnErrorOfItsTopology(t *testing.T) {
	top, in := processor.NewTopology("tally"), topic.Of[string, string]("numbers")
	kstream.From(top, in).To(topic.Of[string, string]("copies"))
	connect.Source(top, in, numbers{})
	connect.Source(top, in, nil)
	connect.Sink(top, in, storing{}, connect.With("errors.tolerence", "all"))
	connect.Sink(top, in, storing{})
	connect.Sink(top, in, storing{})
	lines := strings.Split(fmt.Sprint(top.Check()), "\n")
	for i, want := range []string{"count: it is required", "the connector is nil", "did you mean errors.tolerance?", "a connector tally-numbers-sink already exists"} {
		if i >= len(lines) || !strings.Contains(lines[i], want) || !strings.Contains(lines[i], "topology_test.go:") {
			t.Errorf("Check() = %q, want line %d with its place and %q", lines, i, want)
		}
	}
}

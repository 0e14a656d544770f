// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

var patient = processor.Fail().RetryLater(slices.Repeat([]time.Duration{20 * ms}, 10_000)...)

// The stores are in memory, so the second instance has only the changelogs. It gets no new record.
func TestWaitingRecordsOutliveARestartOnTheBroker(t *testing.T) {
	for _, g := range []processor.Guarantee{processor.AtLeastOnce, processor.ExactlyOnce} {
		t.Run(g.String(), func(t *testing.T) {
			var up atomic.Bool
			top := topology(func(s stream) stream {
				return s.DropDuplicates("seen", time.Hour, value).TryMapValues(func(v string) (string, error) {
					if v == "a1" && !up.Load() {
						return "", errDown
					}
					return v, nil
				}).OnError(patient)
			})
			var log strings.Builder
			cfg := millrace.Config{Data: t.TempDir(), Partitions: 1, Engine: processor.Config{
				Guarantee: g, Interceptors: []processor.Interceptor{{Read: layer("!").Read, Write: layer("?").Write}},
				Logger: slog.New(slog.NewTextHandler(&log, nil)),
			}}
			equal(t, "records that wait", live(t, top, cfg, "a1! a1! a2! b1!", "b1?"), 2.0)
			equal(t, "lines in the log", strings.Count(log.String(), "is tried again later"), 1)
			up.Store(true)
			live(t, top, cfg, "", "b1? a1? a2?")
		})
	}
}

// live runs an instance until the topic out has what is wanted, and returns the metric of the records that wait.
func live(t *testing.T, top *processor.Topology, cfg millrace.Config, send, want string) float64 {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	must := (&rig{t: t}).must
	cfg.Engine.Stores = state.Memory()
	instance, err := millrace.Start(ctx, top, cfg)
	must(err)
	defer func() { must(instance.Close(ctx)) }()
	client, err := instance.NewClient(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(err)
	defer client.Close()
	for _, r := range raws(send) {
		must(client.ProduceSync(ctx, &kgo.Record{Topic: "in", Key: r.Key, Value: r.Value}).FirstErr())
	}
	var got []string
	for len(got) < len(strings.Fields(want)) {
		fetches := client.PollFetches(ctx)
		must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	equal(t, "results", got, strings.Fields(want))
	registry := prometheus.NewRegistry()
	registry.MustRegister(instance.App.Collector())
	families, err := registry.Gather()
	must(err)
	for _, f := range families {
		if f.GetName() == "millrace_app_task_retry_waiting_records" {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return -1
}

func TestARecordStaysInTheChangelogUntilItsResultIsAcknowledged(t *testing.T) {
	c, changelog := kafkaiotest.New("cluster"), kafkaio.Partition{Topic: "app-retries-changelog"}
	c.Create("in", 1, nil)
	c.Create("out", 1, nil)
	c.Append("in", 0, raws("a1")[0])
	must := (&rig{t: t}).must
	p, err := plan.GraphOf(topology(func(s stream) stream {
		return s.TryMapValues(func(v string) (string, error) {
			if c.Committed("app", kafkaio.Partition{Topic: "in"}) < 1 {
				return "", errDown
			}
			c.Fault(func(step string, _ kafkaio.Partition) error {
				if step == "ack" {
					return errDown
				}
				return nil
			})
			return v, nil
		}).OnError(patient)
	})).Build()
	must(err)
	app, err := engine.Start(t.Context(), p, engine.Config{Connect: c.Connect, CommitInterval: ms, Log: slog.New(slog.DiscardHandler)})
	must(err)
	<-app.Done()
	if rows := c.Records(changelog); rows[len(rows)-1].Value == nil {
		t.Error("the changelog has removed the record, and its result is not acknowledged")
	}
}

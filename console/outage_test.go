// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/console/internal/application"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/brokertest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// startWatched runs a topology with a console.
func startWatched(t *testing.T, top *processor.Topology, cfg processor.Config) (*processor.App, *console.Console) {
	t.Helper()
	cfg.Logger = slog.New(slog.DiscardHandler)
	app, err := processor.Start(context.Background(), top, cfg) // which is closed in order
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = app.Close(context.Background()) }) // a test has no interest in how it ends
	c, err := console.New(app)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return app, c
}

// inputOf creates the topic "in", and returns a client that writes to the partitions that its records name.
func inputOf(t *testing.T, partitions int32, replicas int16, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.DefaultProduceTopic("in"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, replicas, nil, "in"); err != nil {
		t.Fatal(err)
	}
	return client
}

func discarding() *processor.Topology {
	top := processor.NewTopology("discarding")
	kstream.From(top, topic.Of[string, string]("in")).Foreach(func(processor.Record[string, string]) {})
	return top
}

// startPair runs two instances of a topology, whose topic "in" has four partitions. It returns a client and the first
// instance's console, and the second instance with the server of its console.
func startPair(t *testing.T, topology func() *processor.Topology) (*kgo.Client, *console.Console, *processor.App, *httptest.Server) {
	t.Helper()
	node, err := broker.Open(context.Background(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() })
	client := inputOf(t, 4, 1, kgo.SeedBrokers(node.Bootstrap()...))
	instance := func() (*processor.App, *console.Console, *httptest.Server) {
		server := httptest.NewUnstartedServer(nil)
		t.Cleanup(server.Close)
		app, c := startWatched(t, topology(), processor.Config{Brokers: node.Bootstrap(), Queries: processor.Queries{Address: server.Listener.Addr().String()}})
		server.Config.Handler = c
		server.Start()
		return app, c, server
	}
	first, c, _ := instance()
	second, _, server := instance()
	testkit.Until(t, "each instance has two tasks", func() bool {
		return len(first.Progress().Tasks) == 2 && len(second.Progress().Tasks) == 2
	})
	return client, c, second, server
}

func TestTheTasksAndSamplesOfASilentInstanceAreReported(t *testing.T) {
	client, c, other, server := startPair(t, discarding)
	var o application.Overview
	var history []application.Past
	await := func(what string, is func() bool) {
		t.Helper()
		testkit.Until(t, what, func() bool {
			o, _ = served[application.Overview](t, c, "/api/app")
			history, _ = served[[]application.Past](t, c, "/api/history")
			return is()
		})
	}
	await("each instance has two tasks, and samples", func() bool {
		return len(o.Instances) == 2 && len(o.Instances[0].Tasks) == 2 && len(o.Orphans) == 0 && len(history) == 2 && len(history[1].Samples) > 0
	})

	other.Pause()
	server.Close()
	var records []*kgo.Record
	for n := range int32(40) {
		records = append(records, &kgo.Record{Partition: n % 4, Key: []byte("k"), Value: []byte("v")})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	await("the lag is that of the silent instance", func() bool { return o.Lag == 20 && o.LagError == "" && o.Instances[0].Lag == 0 })
	if len(o.Orphans) != 2 || o.Orphans[0].Lag != 10 || o.Orphans[0].Owner != server.Listener.Addr().String() {
		t.Errorf("the orphans are %+v, want two of the silent instance, with a lag of 10", o.Orphans)
	}
	if len(history) != 2 || len(history[1].Samples) == 0 || !strings.Contains(history[1].Error, "does not respond") {
		t.Errorf("the history is %+v, want the samples of the silent instance, and why they end", history)
	}
	await("a sample has the lag of the application", func() bool {
		return slices.ContainsFunc(history[0].Samples, func(s application.Sample) bool { return s.Uncommitted != nil && *s.Uncommitted == 20 })
	})
}

func TestTheLagOfAnOfflinePartitionIsNotKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		brokers, seeds := brokertest.NewCluster(t), strings.Split(brokertest.Seeds, ",")
		inputOf(t, 3, 1, kgo.SeedBrokers(seeds...), kgo.Dialer(brokers.Dial))
		_, c := startWatched(t, discarding(), processor.Config{Brokers: seeds, Dial: brokers.Dial})
		await := func(what string, unknown int) {
			t.Helper()
			brokertest.Await(t, what, func() bool {
				o, _ := served[application.Overview](t, c, "/api/app")
				known := slices.DeleteFunc(o.Instances[0].Tasks, func(t application.Task) bool { return t.LagUnknown })
				return len(o.Orphans) == 0 && len(known) == 3-unknown && (o.LagError != "") == (unknown > 0)
			})
			<-time.After(10 * time.Second)
			past, _ := served[application.Past](t, c, application.HistoryPath)
			if s := past.Samples[len(past.Samples)-1]; s.LagUnknown != (unknown > 0) || (s.Uncommitted == nil) != (unknown > 0) {
				t.Errorf("%s: the last sample is %+v", what, s)
			}
		}
		await("all lags are known", 0)
		brokers.Stop(3)
		await("the lag of one task is not known", 1)
		brokers.Start(3)
		await("all lags are known again", 0)
	})
}

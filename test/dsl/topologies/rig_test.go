// SPDX-License-Identifier: Apache-2.0

// Package topologies_test tests shared repartition topics, and applications of several topologies.
package topologies_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

type stream = *kstream.KStream[string, string]

func text(name string) topic.Topic[string, string] { return topic.Of[string, string](name) }

func from(t *processor.Topology, name string) stream { return kstream.From(t, text(name)) }

func byValue(_, v string) string { return v }

func concat(a, b string) string { return a + b }

// count counts the values of a topic in a store of the topic's name.
func count(t *processor.Topology, name string) { from(t, name).GroupBy(name, byValue).Count(name) }

// several returns an application with a topology per topic that counts it.
func several(names ...string) *processor.Topology {
	app := processor.NewTopology("app")
	for _, name := range names {
		count(app.AddTopology(name), name)
	}
	return app
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A cluster is a bundled broker that outlives the versions of an application.
type cluster struct {
	*testing.T
	ctx    context.Context
	broker *broker.Broker
	client *kgo.Client
	data   string
	log    *slog.Logger
}

func newCluster(t *testing.T) *cluster {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), testkit.Patience)
	t.Cleanup(cancel)
	c := &cluster{T: t, ctx: ctx, data: t.TempDir(), log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	var err error
	c.broker, err = broker.Open(ctx, broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	t.Cleanup(func() { c.broker.Close() })
	c.client, err = kgo.NewClient(kgo.SeedBrokers(c.broker.Addr()))
	check(t, err)
	t.Cleanup(c.client.Close)
	return c
}

// start runs an instance that stays in the group after its end, as one does that is killed.
func (c *cluster) start(instance string, app *processor.Topology) *millrace.Instance {
	c.Helper()
	i, err := millrace.Start(c.ctx, app, millrace.Config{
		Brokers: []string{c.broker.Addr()}, Data: c.data + "/" + instance, Partitions: 2,
		Engine: processor.Config{InstanceID: instance, StayOnClose: true, Guarantee: processor.ExactlyOnce, Logger: c.log},
	})
	check(c.T, err)
	c.Cleanup(func() { c.stop(i) })
	return i
}

func (c *cluster) stop(i *millrace.Instance) {
	c.Helper()
	check(c.T, i.Close(c.ctx))
}

// put writes a record whose key and value are "x", and returns the option that waits for it.
func (c *cluster) put(topic string) query.Option {
	c.Helper()
	r, err := c.client.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Key: []byte("x"), Value: []byte("x")}).First()
	check(c.T, err)
	return query.After(topic, r.Partition, r.Offset)
}

// expect compares the count of "x" in a store.
func (c *cluster) expect(i *millrace.Instance, store string, want int, after query.Option) {
	c.Helper()
	rows, err := query.JSON(i.App, store)
	check(c.T, err)
	got := ""
	for row, err := range rows.Rows(c.ctx, query.Selection{}, after) {
		check(c.T, err)
		got += string(row.Value)
	}
	if got != fmt.Sprint(want) {
		c.Fatalf("store %s has counted %q, want %d", store, got, want)
	}
}

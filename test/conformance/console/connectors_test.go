// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// A failing source has markup in its error.
type failing struct{}

func (failing) Read(context.Context, *connect.Task, connect.Output) error { return errors.New(markup) }

// A stuck sink never gets a record written.
type stuck struct{}

func (s stuck) Open(context.Context, *connect.Task) (connect.Writer, error) { return s, nil }
func (stuck) Flush(context.Context) error                                   { return nil }
func (stuck) Close() error                                                  { return nil }

func (stuck) Write(ctx context.Context, _ []connect.Record) error {
	<-ctx.Done()
	return ctx.Err()
}

func heartbeat(topic, source, target string, age time.Duration) connect.Record {
	return connect.Record{
		Topic: topic, Key: kbin.AppendString(kbin.AppendString(nil, source), target),
		Value: kbin.AppendInt64(kbin.AppendInt16(nil, 0), time.Now().Add(-age).UnixMilli()),
	}
}

func TestThePageOfConnectorsShowsTasksLagAndMirrors(t *testing.T) {
	cluster := connecttest.Broker(t)
	records := []connect.Record{
		heartbeat("heartbeats", markup, "east", 3*time.Hour),
		heartbeat("west.heartbeats", "east", "west", 0),
		{Topic: "device-heartbeats", Key: []byte("not"), Value: []byte("of a mirror")},
	}
	for range 1234 {
		records = append(records, connect.Record{Topic: "orders", Value: []byte("{}")}, heartbeat("heartbeats", "west", "east", 5*time.Hour))
	}
	cluster.Produce(records...)
	worker, err := connect.Start(context.Background(), connect.Config{
		Brokers: []string{cluster.Addr}, Logger: slog.New(slog.DiscardHandler),
		Plugins: connect.Plugins{{Name: "failing", Value: failing{}}, {Name: "stuck", Value: stuck{}}},
		Connectors: map[string]map[string]string{
			"shop-db": {"connector.class": "failing", "topic": "orders"},
			"search":  {"connector.class": "stuck", "topics": "orders", "tasks.max": "2"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	c, err := console.ForCluster("", kgo.SeedBrokers(cluster.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	server := httptest.NewServer(c)
	defer server.Close()

	b, address := openBrowser(t), server.URL+"/"
	table := func(label, pattern string) string {
		return pattern + `.test(document.querySelector("[aria-label=` + label + `] tbody")?.textContent)`
	}
	b.show(address+"#/connectors", table("Mirrors", `/^<img.*<script>.*3 hours.*east → west.*west → east.*5 hours$/`), 1280, "mirrors")
	cluster.Produce(heartbeat("heartbeats", "west", "east", 2*time.Hour))
	ready := table("Connectors", `/^searchsink.*2 running1,234shop-dbsource.*1 failed–$/`) + " && " +
		table("Tasks", `/^shop-db0 failed.*\d\d:\d\d:\d\d.*<script>.*search0 running/`) + " && " + table("Mirrors", `/3 hours.*west → east.*2 hours$/`)
	for _, width := range []int64{1280, 390} {
		b.show(address+"#/connectors", ready, width, "connectors")
	}
	b.run(chromedp.SendKeys("input[type=search]", "shop"))
	b.await(table("Connectors", `/^shop-db/`))

	doc := description(t, address)
	for path, schema := range map[string]string{"/api/connectors": "ConnectorPage", "/api/mirrors": "HeartbeatPage"} {
		answered(t, doc, address, path, "", "application/json", doc.Components.Schemas[schema].Value, 200)
	}
	b.check()
}

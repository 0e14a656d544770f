// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"log/slog"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/testkit/streamstest"
)

// The page of a streams group draws its sub-topologies, and its processors as soon as the broker knows them.
func TestAStreamsGroupIsDrawn(t *testing.T) {
	node, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", AutoCreateTopics: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(node.Addr()), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "lines"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c, err := console.ForCluster("", kgo.SeedBrokers(node.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	server := httptest.NewServer(c)
	defer server.Close()

	b, m, page := openBrowser(t), streamstest.NewMember("app", "a", "lines"), server.URL+"/#/groups/app"
	b.open(server.URL)
	m.Join(t, cl)
	b.show(page, `document.querySelector('[aria-label="topic lines, lag 1"]') && document.querySelectorAll("g.step").length == 2`, 1280, "streams-outline")
	description := m.Description()
	count := &description.TopologyDescription.Subtopologies[1].Nodes[1]
	count.Successors, count.Stores = []string{"unknown"}, []string{`<img src=x onerror="document.title='run'">`}
	if _, err := cl.SeedBrokers()[0].Request(t.Context(), description); err != nil {
		t.Fatal(err)
	}
	const whole = `document.querySelectorAll("g.step").length == 6 && !!document.querySelector('[aria-label="topic app-words-repartition"]')`
	b.await(whole)
	b.run(chromedp.Evaluate[chromedp.Void](`document.querySelector("g.store").focus()`))
	b.run(chromedp.KeyEvent("\r"))
	b.await(`document.querySelector(".sheet td[data-title=Active]")?.innerText == "1_0" && document.body.innerText.includes("<img")`)
	b.show(page, whole, 390, "streams")
}

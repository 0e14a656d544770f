// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

// Each page shows what the application does, on a desktop and on a phone, without an error in the browser, and markup in
// records as text.
func TestPagesShowTheApplication(t *testing.T) {
	s := openShop(t, "")
	b := openBrowser(t)
	b.show(s.ConsoleURL()+"#/schemas", `document.body.innerText.includes("No subject")`, 1280, "no-schemas")
	s.addSchemas(t)
	rows := func(n string) string { return `document.querySelectorAll("tbody tr").length >= ` + n }
	for _, width := range []int64{1280, 390} {
		for _, page := range []struct{ name, path, ready string }{
			{"application", "#/app", `document.querySelectorAll(".graph g[role=button]").length > 10 && document.querySelector(".edge.flows") && ` + rows("9")},
			{"stores", "#/stores/by-item", rows("5") + ` && document.body.innerText.includes("<script>")`},
			{"windows", "#/stores/by-minute", rows("20")},
			{"charts", "#/charts", `document.querySelectorAll(".uplot canvas").length == 5`},
			{"letters", "#/letters", rows("5") + ` && document.body.innerText.includes("unsupported operation")`},
			{"topics", "#/topics", rows("5")},
			{"records", "#/topics/orders", rows("50") + ` && document.body.innerText.includes("<script>")`},
			{"groups", "#/groups", rows("1")},
			{"group", "#/groups/shop", rows("8")},
			{"transactions", "#/transactions", `document.body.innerText.includes("No transaction is open")`},
			{"cluster", "#/cluster", `document.body.innerText.includes("Quorum")`},
			{"no-connectors", "#/connectors", `/No connector runs.*No mirror/s.test(document.body.innerText)`},
			{"no-access", "#/access", `document.body.innerText.includes("checks no ACLs")`},
			{"schemas", "#/schemas", rows("2") + ` && document.body.innerText.includes("<script>")`},
			{"subject", "#/schemas/orders-value", rows("2") + ` && document.querySelector("pre")?.innerText.includes("<script>")`},
		} {
			b.show(s.ConsoleURL()+page.path, page.ready, width, page.name)
		}
	}
	b.live(s.ConsoleURL())
}

func TestLookAsksAStoreAgain(t *testing.T) {
	top := processor.NewTopology("notes")
	kstream.From(top, orders).Filter(func(customer string, _ order) bool { return customer == "dora" }).GroupByKey().Count("of-dora")
	s, b := openWith(t, top, ""), openBrowser(t)
	b.show(s.ConsoleURL()+"#/stores", `document.body.innerText.includes("No rows found")`, 1280, "no-rows")
	r := record(0, time.Now())
	r.Key = []byte("dora")
	if err := s.client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s.awaitCommit(t, "of-dora", query.After(r.Topic, r.Partition, r.Offset))
	b.run(chromedp.Evaluate[chromedp.Void](`[...document.querySelectorAll("button")].find(b => b.textContent == "Query").click()`))
	b.await(`document.querySelector("tbody")?.innerText.includes("dora")`)
	b.check()
}

func TestATaskWhoseBufferHasSpilledIsMarked(t *testing.T) {
	top := processor.NewTopology("held")
	ktable.From(top, "rows", topic.Of[string, string]("orders")).Suppress("calm", ktable.UntilTimeLimit(time.Hour)).To(topic.Of[string, string]("calm"))
	s := openWith(t, top, "", func(cfg *millrace.Config) { cfg.Engine.MemoryLimit = 1 << 20 })
	b := openBrowser(t)
	const tasks = `document.querySelector("[aria-label=Tasks]")?.innerText`
	b.show(s.ConsoleURL(), tasks+`?.includes("running") && !`+tasks+`.includes("spilled")`, 1280, "not-spilled")
	records := make([]*kgo.Record, 40_000)
	for n := range records {
		records[n] = &kgo.Record{Topic: "orders", Key: fmt.Append(nil, "key ", n), Value: []byte("v")}
	}
	if err := s.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.show(s.ConsoleURL(), tasks+`?.includes("running 1 buffer spilled")`, 1280, "spilled")
}

func TestAnInstanceShowsTheWorkersThatHaveTasks(t *testing.T) {
	top := processor.NewTopology("copy")
	kstream.From(top, topic.Of[string, string]("orders")).To(topic.Of[string, string]("copies"))
	s := openWith(t, top, "", func(cfg *millrace.Config) { cfg.Engine.Workers = 3 })
	openBrowser(t).show(s.ConsoleURL(), `document.querySelector("[data-title='Workers in use']")?.innerText == "3"`, 1280, "workers")
}

func TestATaskThatSendsPortionsIsMarked(t *testing.T) {
	top, sent, seen := processor.NewTopology("held"), 0, make(chan struct{})
	held := ktable.From(top, "rows", topic.Of[string, string]("orders")).Suppress("calm", ktable.UntilTimeLimit(20*time.Minute))
	kstream.FromTable(held).Foreach(func(processor.Record[string, opt.V[string]]) {
		if sent++; sent == 3000 {
			<-seen
		}
	})
	s := openWith(t, top, "", func(cfg *millrace.Config) { cfg.Engine.MemoryLimit, cfg.Engine.Workers = 4<<20, 1 })
	defer close(seen)
	b := openBrowser(t)
	records := make([]*kgo.Record, 20_000)
	for n := range records {
		records[n] = &kgo.Record{Topic: "orders", Key: fmt.Append(nil, "key ", n), Value: []byte("v")}
	}
	for _, r := range records[len(records)-2:] { // one alone would move no time
		r.Key, r.Timestamp = []byte("last"), time.Now().Add(40*time.Minute)
	}
	if err := s.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.show(s.ConsoleURL(), `document.querySelector("[aria-label=Tasks]")?.innerText.includes("sending due rows")`, 1280, "portions")
}

// With a token a browser is asked for it, once, and then shows the page of its link.
func TestALogInLetsABrowserIn(t *testing.T) {
	s := openShop(t, "s3cret")
	if status, _, text := fetch(t, s.ConsoleURL()+"api/app"); status != 401 {
		t.Errorf("without a token: %d %s", status, text)
	}
	b := openBrowser(t)
	give := func(token string) {
		b.run(chromedp.SendKeys("#token", token+"\r"))
	}
	b.open(s.ConsoleURL() + "#/stores/by-item?key=tea")
	give("guess")
	b.run(chromedp.WaitVisible("p.bad"))
	give("s3cret")
	b.run(chromedp.WaitVisible("tbody"))
	b.await(columnOf("Key") + ` == "tea"`)
	b.errors = nil // of the answers that have refused
	b.open(s.ConsoleURL() + "#/stores")
	b.await(`document.querySelectorAll("tbody tr").length > 1`)
	b.check()
	b.clickButton("Log out")
	b.run(chromedp.WaitVisible("#token"))
	b.open(s.ConsoleURL())
	b.run(chromedp.WaitVisible("#token"))
}

// A graph of 200 steps is drawn, and its steps are reached by keyboard.
func TestAGraphOfManyStepsStaysUsable(t *testing.T) {
	top := processor.NewTopology("large")
	in := kstream.From(top, orders)
	for range 20 {
		next := in
		for range 10 {
			next = next.Filter(func(string, order) bool { return true })
		}
	}
	b, s := openBrowser(t), openWith(t, top, "")
	for _, width := range []int64{1280, 390} {
		b.show(s.ConsoleURL(), `document.querySelectorAll(".graph g[role=button]").length > 200`, width, "large")
		b.run(chromedp.Evaluate[chromedp.Void](`document.querySelector(".graph g.step").focus()`))
		b.run(chromedp.KeyEvent("\r"))
		b.await(`document.querySelector(".sheet h2").innerText.startsWith("Operator source")`)
	}
	b.check()
}

// The console of a cluster lists ten thousand topics, finds one of them, and has no pages of an application.
func TestAClusterWithManyTopicsStaysUsable(t *testing.T) {
	var names []string
	for n := range 10_000 {
		names = append(names, fmt.Sprintf("topic-%05d", n))
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, names...))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	c, err := console.ForCluster("", kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	server := httptest.NewServer(c)
	defer server.Close()
	b := openBrowser(t)
	b.show(server.URL, `document.body.innerText.includes("of 10,000 topics")`, 1280, "many-topics")
	b.run(chromedp.SendKeys("input[type=search]", "09999"))
	b.await(`document.querySelectorAll("tbody tr").length == 1`)
	if links := b.run(chromedp.Evaluate[int](`document.querySelectorAll("nav a").length`)); links != 7 {
		t.Errorf("there are %d pages", links)
	}
}

// live sees parts change that are said to be live.
func (b *browser) live(url string) {
	b.t.Helper()
	pressed := `[...document.querySelectorAll("button")].find(b => b.textContent == "Live").click()`
	for _, path := range []string{"#/stores/by-customer", "#/topics/orders"} {
		b.open(url + path)
		b.await(`document.querySelectorAll("tbody tr").length > 1`)
		b.run(chromedp.Evaluate[chromedp.Void](pressed))
		b.await(`document.querySelector("tr.new")`)
		b.run(chromedp.Evaluate[chromedp.Void](`window.was = document.querySelector("tbody").innerText`))
		b.await(`document.querySelector("tbody").innerText != window.was`)
		b.picture("live")
	}
	b.check()
}

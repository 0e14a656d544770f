// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

var (
	rides   = topic.Of[string, string]("rides") // from a driver to a city
	drivers = topic.Of[string, string]("drivers")
)

func ridesTopology() *processor.Topology {
	t := processor.NewTopology("rides")
	all := kstream.From(t, rides)
	all.GroupByKey().Windowed(window.Tumbling(time.Minute).Grace(5 * time.Second)).Count("per-minute")
	all.JoinTable(ktable.From(t, "drivers", drivers), func(city, name string) string { return name + " in " + city }).To(topic.Of[string, string]("named"))
	all.GroupBy("by-city", func(_, city string) string { return city }).Count("per-city")
	anywhere := func(string) bool { return true }
	cep.Detect(all.GroupByKey(), "round-trips", cep.Begin("out", anywhere).FollowedBy("back", func(city string) bool { return city == "home" }).Within(time.Hour),
		cep.Match[string].Pattern, cep.Lateness(0))
	kstream.From(t, orders).Foreach(func(processor.Record[string, order]) {}) // the topic that a shop writes to
	return t
}

func TestATraceExplainsALateRecordAndAMissedJoin(t *testing.T) {
	s := openWith(t, ridesTopology(), "", func(cfg *millrace.Config) { cfg.Partitions = 1 })
	s.stop() // no more orders, some of which have the key markup
	noon := time.Now().Add(-time.Hour).Truncate(time.Minute)
	ride := func(driver, city string, at time.Duration) {
		t.Helper()
		if err := s.client.ProduceSync(t.Context(), &kgo.Record{Topic: rides.Name(), Key: []byte(driver), Value: []byte(city), Timestamp: noon.Add(at)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	b := openBrowser(t)
	shows := func(selector, text string) {
		t.Helper()
		b.await(fmt.Sprintf(`[...document.querySelectorAll(%q)].some(e => e.innerText.includes(%q))`, selector, text))
	}
	clock := func(at time.Duration) string { return noon.Add(at).Format("2006-01-02 15:04:05") }

	b.show(s.ConsoleURL()+"#/trace", `document.querySelector("input[name=key]")`, 1280, "trace-empty")
	b.run(chromedp.Evaluate[chromedp.Void](`document.querySelector("input[name=key]").value = "dora"; document.querySelector("form.ask").requestSubmit()`))
	shows("[role=status]", "Tracing on")
	shows("main", "before their commit")
	ride("bob", "Oslo", 3*time.Minute)
	ride("dora", markup, 10*time.Second)
	shows("[data-outcome=late]", "its window has closed, so it is dropped")
	shows("[data-outcome=late]", "closed at "+clock(65*time.Second)+".000; the watermark is "+clock(3*time.Minute))
	shows("[data-outcome=no-row]", `the table has no row for the key (store "drivers")`)
	shows(".matches", markup)
	if b.run(chromedp.Evaluate[bool](`document.querySelector("main").innerText.includes("Oslo")`)) {
		t.Error("the page shows a record of another key")
	}

	// One click follows the new key beyond the repartition topic.
	b.run(chromedp.Evaluate[chromedp.Void](`document.querySelector(".passage a[aria-label^=Follow]").click()`))
	b.await(`document.querySelectorAll(".matches").length == 2`) // the new trace has begun
	ride("cleo", markup, 4*time.Minute)
	shows(".passage", "per-city")
	b.picture("trace")

	b.show(s.ConsoleURL()+"#/trace/dora/"+url.PathEscape(markup), `document.querySelector(".matches")`, 390, "trace-begun")
	ride("dora", markup, 20*time.Second)
	shows("[data-outcome=late]", "closed")
	if b.run(chromedp.Evaluate[bool](`document.documentElement.scrollWidth > innerWidth || document.title == "run"`)) {
		t.Error("the page is wider than a phone, or markup in a record has run")
	}
	b.picture("trace-390")
	b.check()
}

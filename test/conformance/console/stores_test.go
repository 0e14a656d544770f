// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// commitTo writes records to the partitions that they name, and waits until a store shows them.
func (s *shop) commitTo(t *testing.T, store string, records ...*kgo.Record) {
	t.Helper()
	client, err := s.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	last := records[len(records)-1]
	s.awaitCommit(t, store, query.After(last.Topic, last.Partition, last.Offset))
}

// columnOf is an expression for the texts in a column, joined by semicolons.
func columnOf(title string) string {
	return fmt.Sprintf(`[...document.querySelectorAll("td[data-title='%s']")].map(e => e.innerText).join("; ")`, title)
}

func (b *browser) clickButton(text string) {
	b.t.Helper()
	b.run(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`[...document.querySelectorAll("button")].find(b => b.textContent == %q).click()`, text)))
}

func TestStoresFollowChangesAndKeepTheirQuestion(t *testing.T) {
	top := processor.NewTopology("words")
	kstream.From(top, orders).Foreach(func(processor.Record[string, order]) {})
	kstream.From(top, topic.Of[string, string]("words")).GroupByKey().Count("counts").Index("by-count", func(n int64) int64 { return n })
	s, b := openWith(t, top, "", func(cfg *millrace.Config) { cfg.Partitions = 1 }), openBrowser(t)
	send := func(t *testing.T, words ...string) {
		t.Helper()
		var records []*kgo.Record
		for _, w := range words {
			records = append(records, &kgo.Record{Topic: "words", Key: []byte(w), Value: []byte("x")})
		}
		s.commitTo(t, "counts", records...)
	}
	words := []string{"be", "a&b ?#"}
	for n := range 1500 {
		words = append(words, fmt.Sprintf("w%05d", n))
	}
	send(t, words...)
	keys := columnOf("Key")

	t.Run("changes come to the top of a large store", func(t *testing.T) {
		defer b.within(t)()
		b.open(s.ConsoleURL() + "#/stores")
		b.await(keys + `.startsWith("a&b ?#; be; w00000")`)
		b.clickButton("Live")
		b.await(pageSays("more than these 1,000") + ` && !` + pageSays("Reading"))
		send(t, "be")
		send(t, "zebra")
		b.await(keys + `.startsWith("zebra; be; a&b ?#; w00000") && ` + columnOf("Value") + `.startsWith("1; 2; 1")`)
	})
	t.Run("an index selects rows by value", func(t *testing.T) {
		defer b.within(t)()
		send(t, "w00007", "w00007", "w00007", "w00007")
		b.open(s.ConsoleURL() + "#/stores/counts")
		b.await(keys + `.startsWith("a&b ?#")`)
		b.run(chromedp.Evaluate[string](`document.querySelector("[name=index]").value = "by-count"`))
		b.run(chromedp.SendKeys("[name=from]", "5\r"))
		b.await(keys + ` == "w00007" && ` + columnOf("by-count") + ` == "5"`)
	})
	t.Run("the address has the question", func(t *testing.T) {
		defer b.within(t)()
		b.open(s.ConsoleURL() + "#/stores/counts")
		b.run(chromedp.SendKeys("[name=prefix]", "a&b ?#\r"))
		b.await(keys + ` == "a&b ?#"`)
		b.clickButton("Live")
		b.open(b.run(chromedp.Evaluate[string](`location.href`)))
		b.await(keys + ` == "a&b ?#" && document.querySelector("[name=prefix]").value == "a&b ?#" && document.querySelector("[aria-pressed=true]")`)
	})
	t.Run("the order outlasts Live", func(t *testing.T) {
		defer b.within(t)()
		b.open(s.ConsoleURL() + "#/stores/counts?prefix=w0000&order=backward&live=1")
		b.await(keys + `.startsWith("w00000")`)
		b.clickButton("Live")
		b.await(keys + `.startsWith("w00009") && document.querySelector("[name=order]").value == "backward"`)
	})
	t.Run("Live shows why a question is rejected", func(t *testing.T) {
		defer b.within(t)()
		for question, reason := range map[string]string{"key=be&prefix=b": "select by only one of", "since=never": "since=never: want"} {
			b.open(s.ConsoleURL() + "#/stores/counts?live=1&" + question)
			b.await(pageSays("Live has stopped") + ` && ` + pageSays(reason) + ` && !` + pageSays("No rows"))
		}
		b.forgiveRequests()
	})
}

func TestWindowsShowWhenTheyCloseAndLateRecordsWhy(t *testing.T) {
	type minute struct {
		Requests int `json:"requests"`
		Slowest  int `json:"slowest"`
	}
	top := processor.NewTopology("traffic")
	kstream.From(top, orders).Foreach(func(processor.Record[string, order]) {})
	kstream.From(top, topic.JSON[string, int]("requests")).GroupByKey().
		Windowed(window.Tumbling(time.Minute).Grace(10*time.Second)).
		Late(func(late *kstream.KStream[string, int]) { late.To(topic.JSON[string, int]("late-requests")) }).
		Emit(window.OnClose).
		Aggregate("minutes", agg.Of(func() minute { return minute{} }, func(m minute, ms int) minute {
			return minute{m.Requests + 1, max(m.Slowest, ms)}
		}), ktable.Retention(time.Hour))
	s := openWith(t, top, "", func(cfg *millrace.Config) { cfg.Engine.OnDecodeError = processor.DeadLetter("bad-requests") })
	start := time.Now().Add(-20 * time.Minute).Truncate(time.Minute)
	request := func(key string, partition int32, second int, ms string) *kgo.Record {
		return &kgo.Record{Topic: "requests", Partition: partition, Key: []byte(key), Value: []byte(ms), Timestamp: start.Add(time.Duration(second) * time.Second)}
	}
	// The first minute is closed in one task and open in the other.
	s.commitTo(t, "minutes", request("/home", 1, 5, "7"))
	s.commitTo(t, "minutes", request("/cart", 0, 1, "30"), request("/cart", 0, 2, "20"), request("/cart", 0, 75, "120"),
		request("/cart", 0, 3, "1"), request("/cart", 0, 4, "1"), request("/cart", 0, 76, "no number"))
	closes := func(second int) string {
		return "open, closes when event time reaches " + start.Add(time.Duration(second)*time.Second).Format(time.DateTime)
	}
	texts := func(selector string) string {
		return `[...document.querySelectorAll("` + selector + `")].map(e => e.textContent).join()`
	}
	b := openBrowser(t)
	for _, question := range []string{"", "?live=1"} {
		b.show(s.ConsoleURL()+"#/stores/minutes"+question, fmt.Sprintf(`%s == "closed; %s; %s" && %s && %s`, columnOf("State"), closes(130), closes(70),
			pageSays("grace period of 10 seconds"), pageSays("sent only when it closes")), 1280, "window-states")
	}
	b.show(s.ConsoleURL()+"#/stores/minutes?key=/home", texts(".bar.open text")+` == "1" && document.querySelectorAll(".bars .x text").length > 2`, 1280, "one-window")
	for _, width := range []int64{390, 1280} {
		b.show(s.ConsoleURL()+"#/stores/minutes?key=/cart", texts(".bar text")+` == "2,1" && `+texts(".bars .y text")+` == "0,1,2"`, width, "time-line")
	}
	b.run(chromedp.Evaluate[chromedp.Void](`{ const s = document.querySelector("[name=field]"); s.value = "slowest"; s.dispatchEvent(new Event("change")) }`))
	b.await(texts(".bar text") + ` == "30,120" && (([a, b]) => Math.round(b.getBBox().height / a.getBBox().height) == 4)(document.querySelectorAll(".bar rect"))`)

	const why = "late: their window had closed, after a grace period of 10 seconds. They went to the Late stream: late-requests"
	b.show(s.ConsoleURL(), strings.Join([]string{figureOf("late") + ` == "2"`, pageSays(why), `document.querySelector(".graph .step")`}, " && "), 1280, "late")
	choose := func(step string) {
		b.run(chromedp.Evaluate[chromedp.Void](`[...document.querySelectorAll("[aria-label^='step ` + step + `']")].at(-1).dispatchEvent(new Event("click"))`))
	}
	const sheet = `document.querySelector(".sheet")?.innerText`
	choose("late")
	b.await(sheet + `?.includes("2 ` + why + `")`)
	b.picture("late-step")
	b.run(chromedp.Evaluate[chromedp.Void](`document.querySelector(".graph .failing").dispatchEvent(new Event("click"))`))
	b.await(`/dropped\s+0\s+failed\s+1\s+1 failed: decode/.test(` + sheet + `)`)
	b.check()
}

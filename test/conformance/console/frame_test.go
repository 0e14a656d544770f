// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

func TestTheFrameOfAllPages(t *testing.T) {
	s, b := openShop(t, ""), openBrowser(t)
	goTo := func(hash string) { b.run(chromedp.Evaluate[chromedp.Void](`location.hash = "` + hash + `"`)) }

	t.Run("an address with a stray percent sign names a topic", func(t *testing.T) {
		defer b.within(t)()
		b.open(s.ConsoleURL() + "#/topics/100%")
		b.await(`document.querySelector("h1")?.innerText == "100%"`)
		goTo("#/topics/orders?x=a/b")
		b.await(`document.querySelector("h1")?.innerText == "orders"`)
		b.forgiveRequests()
	})
	t.Run("the charts can be left", func(t *testing.T) {
		defer b.within(t)()
		b.open(s.ConsoleURL() + "#/charts")
		for range 3 {
			goTo("#/charts")
			b.await(`document.querySelectorAll(".uplot canvas").length == 5`)
			goTo("#/transactions")
			b.await(pageSays("No transaction is open"))
		}
	})
	t.Run("the navigation has room for more pages in one row", func(t *testing.T) {
		defer b.within(t)()
		b.show(s.ConsoleURL(), `document.querySelector("nav a")`, 1280, "navigation")
		if !b.run(chromedp.Evaluate[bool](`(() => {
			const nav = document.querySelector("nav")
			document.querySelector("header .name").append("-with-a-long-name")
			while (nav.children.length < 14) nav.append(nav.lastChild.cloneNode(true))
			return nav.firstChild.offsetTop == nav.lastChild.offsetTop && nav.scrollWidth <= nav.clientWidth
		})()`)) {
			t.Error("14 pages wrap or scroll at 1280 px")
		}
	})
	t.Run("the graph is legible on a phone", func(t *testing.T) {
		defer b.within(t)()
		b.show(s.ConsoleURL(), `document.querySelector(".graph .topic")`, 320, "phone-graph")
		if !b.run(chromedp.Evaluate[bool](`(() => {
			const first = document.querySelector(".graph .topic").getBoundingClientRect()
			return document.querySelector(".graph svg").getScreenCTM().a >= 0.8 && first.left >= 0 && first.right <= innerWidth
		})()`)) {
			t.Error("the graph is too small, or its first topic is out of sight")
		}
	})
	t.Run("a background tab loads when it comes to the front", func(t *testing.T) {
		defer b.within(t)()
		if _, err := chromedp.Call(b.ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{
			Source: `window.away = true; Object.defineProperty(document, "hidden", {get: () => { window.asked = true; return window.away }})`,
		}); err != nil {
			t.Fatal(err)
		}
		b.open(s.ConsoleURL() + "#/stores")
		b.await(`window.asked`)
		b.run(chromedp.Evaluate[chromedp.Void](`window.away = false; document.dispatchEvent(new Event("visibilitychange"))`))
		b.await(`document.querySelector("tbody tr")`)
	})
}

// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
)

// mountShop runs an instance of the shop whose console is under /admin/. Any other request fails the test.
func mountShop(t *testing.T, brokers []string, strip string) (app *processor.App, address string) {
	t.Helper()
	mux := http.NewServeMux()
	server := httptest.NewUnstartedServer(mux)
	t.Cleanup(server.Close)
	app, err := processor.Start(context.Background(), shopTopology(), processor.Config{ // which is closed in order
		Brokers: brokers, Logger: slog.New(slog.DiscardHandler),
		Queries: processor.Queries{Address: server.Listener.Addr().String() + "/admin", Token: "s3cret"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = app.Close(context.Background()) }) // a test has no interest in how it ends
	c, err := console.New(app)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	mux.Handle("/admin/", http.StripPrefix(strip, c))
	mux.HandleFunc("/favicon.ico", func(http.ResponseWriter, *http.Request) {}) // the browser's own request
	mux.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s is outside the prefix", r.URL) })
	server.Start()
	return app, server.URL + "/admin"
}

func TestTwoInstancesShowAllPagesUnderAPrefix(t *testing.T) {
	brokers := openQuietBroker(t).Bootstrap()
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), 4, 1, nil, "orders", "bad-orders"); err != nil {
		t.Fatal(err)
	}
	first, address := mountShop(t, brokers, "/admin")
	second, other := mountShop(t, brokers, "/admin/")
	testkit.Until(t, "each instance has four tasks", func() bool {
		return len(first.Progress().Tasks) == 4 && len(second.Progress().Tasks) == 4
	})
	s := &shop{client: client}
	s.order(t, 300, time.Now().Add(-10*time.Minute))

	b := openBrowser(t)
	b.open(address + "#/topics")
	b.run(chromedp.SendKeys("#token", "s3cret\r"))
	b.run(chromedp.WaitVisible("tbody"))
	b.forgiveRequests() // the login page has status 401
	bothInstances := pageSays(address[len("http://"):]) + " && " + pageSays(other[len("http://"):]) + " && !" + pageSays("not respond")
	for _, page := range [][2]string{
		{"app", bothInstances},
		{"charts", `document.querySelectorAll(".uplot canvas").length == 5`},
		{"stores/by-item?live=1", `document.querySelectorAll("tbody tr").length == 5`},
		{"trace", `document.querySelector("form")`},
		{"letters", pageSays("unsupported operation")},
		{"topics/orders?live=1", `document.querySelector("form")`},
		{"groups/shop", `document.querySelectorAll("tbody tr").length >= 8`},
		{"transactions", pageSays("Transactions")},
		{"cluster", pageSays("Quorum")},
		{"connectors", pageSays("No mirror")},
		{"schemas", pageSays("No subject")},
		{"access", pageSays("checks no ACLs")},
	} {
		b.show(address+"/#/"+page[0], page[1], 1280, "prefix-"+page[0])
	}
	b.show(other+"/#/app", bothInstances, 1280, "prefix-with-slash")
	for _, directory := range []string{"/files", "/api"} {
		b.run(chromedp.Evaluate[chromedp.Void](`fetch(".` + directory + `").then(r => { window.asked = r.url })`))
		b.await(`window.asked?.endsWith("/admin` + directory + `")`)
	}
	b.clickButton("Log out")
	b.run(chromedp.WaitVisible("#token"))
}

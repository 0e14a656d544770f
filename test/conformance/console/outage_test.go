// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/testkit"
)

// startHello runs the example hello as a process. It returns the address of its console, and a function that kills it.
func startHello(t *testing.T, brokers []string) (address string, kill func()) {
	t.Helper()
	address = testkit.FreeAddr(t)
	cmd := exec.Command(testkit.Build(t, "examples/hello"), "--brokers", strings.Join(brokers, ","), "--http", address,
		"--data", t.TempDir(), "--session-timeout", "20m")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // the error tells of the signal
	t.Cleanup(kill)
	testkit.Until(t, "hello is ready", func() bool {
		resp, err := http.Get("http://" + address + "/readyz") //nolint:noctx // of this test's own server
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	return address, kill
}

func openQuietBroker(t *testing.T) *broker.Broker {
	t.Helper()
	node, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() })
	return node
}

// figureOf is an expression for the value and the note of a figure.
func figureOf(name string) string {
	return fmt.Sprintf(`[...[...document.querySelectorAll(".figures div")].find(d => d.firstChild.textContent == %q)?.children ?? []].slice(1).map(e => e.textContent).join("; ")`, name)
}

// pageSays is an expression that is true if the page has a text.
func pageSays(text string) string { return fmt.Sprintf(`document.body.innerText.includes(%q)`, text) }

// greyedOut is true if the page says how old its data is, and none of that has a colour.
const greyedOut = `/Out of date.*\d+ seconds? ago/.test(document.querySelector(".outdated")?.innerText) &&
	[...document.querySelectorAll(".figures, .wide, .chart")].every(e => getComputedStyle(e).filter == "grayscale(1)")`

func TestADeadInstanceIsMissedOnEveryPage(t *testing.T) {
	node := openQuietBroker(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), 4, 1, nil, "lines", "word-counts"); err != nil {
		t.Fatal(err)
	}
	alive, killAlive := startHello(t, node.Bootstrap())
	dead, kill := startHello(t, node.Bootstrap())
	page, b := "http://"+alive+"/", openBrowser(t)
	b.show(page, `[...document.querySelectorAll("[aria-label=Instances] [data-title=Tasks]")].map(e => e.innerText).join() == "4,4" &&
		document.querySelectorAll("[aria-label=Tasks] .good").length == 8 && !document.querySelector(".trouble")`, 1280, "two-instances")
	b.show(page+"#/charts", pageSays(dead), 1280, "two-lines")
	b.show(page+"#/stores/counts?live=1", pageSays("No rows found"), 1280, "live-whole")

	kill()
	b.await(pageSays("Changes may be missing") + ` && ` + pageSays("4 tasks have no live owner"))
	var lines []*kgo.Record
	for n := range int32(4000) {
		lines = append(lines, &kgo.Record{Topic: "lines", Partition: n % 4, Value: []byte(" ")}) // without a word
	}
	if err := client.ProduceSync(t.Context(), lines...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for _, width := range []int64{1280, 390} {
		b.show(page, strings.Join([]string{
			figureOf("lag") + ` == "2,000"`, figureOf("tasks") + ` == "8; 4 without a live owner"`, figureOf("instances") + `.startsWith("1 of 2")`,
			figureOf("dropped") + ` == "0; only 4 of 8 tasks"`, `document.querySelectorAll("[aria-label=Tasks] .bad").length == 4`,
			`/lag 2,000.*2 of 4 tasks without a live owner/.test(document.querySelector(".graph").textContent)`,
		}, " && "), width, "dead-instance")
	}
	testkit.Until(t, "the history has the lag", func() bool {
		_, _, text := fetch(t, page+"api/history")
		return strings.Contains(string(text), `"uncommitted":2000`)
	})
	b.show(page+"#/charts", pageSays(dead+" has no samples after")+` && `+pageSays(dead+" (absent)")+` && `+pageSays("whole application"), 1280, "dead-line")
	b.show(page+"#/stores/counts?live=1", pageSays("The rows may be unavailable")+` && !`+pageSays("No rows found"), 1280, "live-dead-instance")

	b.open(page)
	b.await(`document.querySelector("[aria-label=Instances] .good")`)
	killAlive()
	b.await(greyedOut + ` && ` + pageSays("The console at "+alive+" does not respond"))
	b.picture("dead-console")
	b.forgiveRequests()
	b.check()
}

func TestWithoutBrokersTheLagIsNotKnown(t *testing.T) {
	node := openQuietBroker(t)
	s := openWith(t, shopTopology(), "", func(cfg *millrace.Config) { cfg.Brokers, cfg.Listen, cfg.Partitions = node.Bootstrap(), "", 2 })
	s.awaitCommit(t, "by-item", s.after...)
	b := openBrowser(t)
	b.show(s.ConsoleURL()+"#/cluster", figureOf("Live brokers")+` == "1 of 1" && !document.querySelector(".outdated")`, 1280, "cluster-whole")
	s.stop()
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	b.await(greyedOut)
	b.picture("cluster-gone")
	b.run(chromedp.Evaluate[chromedp.Void](`location.hash = "#/app"`))
	b.await(`/^(not known|≥ .*); incomplete$/.test(` + figureOf("lag") + `) && !document.querySelector(".good, .outdated") && ` + pageSays("input unreachable"))
	b.picture("no-brokers")
	b.run(chromedp.Evaluate[chromedp.Void](`location.hash = "#/charts"`))
	b.await(pageSays("The lag is not known for"))
	b.forgiveRequests()
	b.check()
	s.abandon()
}

// Right after two of three brokers have died, the third still reports them as live.
func TestAClusterWithoutAControllerIsNotCalledHealthy(t *testing.T) {
	c, err := console.ForCluster("", kgo.SeedBrokers(openQuietBroker(t).Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var cause atomic.Pointer[string]
	mux := http.NewServeMux()
	mux.Handle("/", c)
	mux.HandleFunc("/api/cluster", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"brokers": [{"id": 1}, {"id": 2}, {"id": 3}], "partitions": 3, "offline": %[1]s, "under_replicated": %[1]s, "moving": %[1]s, "error": %q}`,
			`{"total": 0, "items": []}`, "describe the quorum: "+*cause.Load())
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	b := openBrowser(t)
	cause.Store(new(context.DeadlineExceeded.Error()))
	b.show(server.URL+"#/cluster", figureOf("Live brokers")+` == "≤ 3 of 3" && `+figureOf("Offline")+` == "not known" && !`+pageSays("Every partition has")+
		` && `+columnOf("State")+` == "not known; not known; not known"`, 1280, "no-controller")
	cause.Store(new(kerr.ClusterAuthorizationFailed.Error()))
	b.show(server.URL+"#/cluster", figureOf("Live brokers")+` == "3 of 3"`, 1280, "quorum-hidden")
}

// A valve is a proxy whose requests can be made to fail or hang.
type valve struct {
	*httptest.Server
	failing, hanging atomic.Bool
}

func openValve(t *testing.T, to string) *valve {
	t.Helper()
	target, err := url.Parse(to)
	if err != nil {
		t.Fatal(err)
	}
	v, proxy := &valve{}, httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {}
	v.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case v.failing.Load():
			http.Error(w, "the valve is shut", http.StatusBadGateway)
		case v.hanging.Load():
			<-r.Context().Done()
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(v.Close)
	return v
}

func TestOldDataIsGreyedOutUntilItIsRenewed(t *testing.T) {
	v := openValve(t, openShop(t, "").ConsoleURL())
	b := openBrowser(t)
	const current = `document.querySelector("tbody tr") && !document.querySelector(".outdated, .stale, [role=alert]")`
	for _, page := range []string{"#/groups/shop", "#/stores/by-item?live=1"} {
		b.open(v.URL + page)
		b.await(current)
		v.failing.Store(true)
		v.CloseClientConnections()
		b.await(greyedOut + ` && document.querySelector("tbody tr") && ` + pageSays("the valve is shut"))
		if strings.Contains(page, "live") {
			b.await(pageSays("Live is interrupted"))
			b.picture("live-interrupted")
		}
		v.failing.Store(false)
		b.await(current)
	}
	b.run(chromedp.Evaluate[chromedp.Void](`window.was = document.querySelector("tbody").innerText`))
	b.await(`document.querySelector("tbody")?.innerText != window.was`)

	b.open(v.URL + "#/app")
	b.await(current)
	v.hanging.Store(true)
	b.await(greyedOut + ` && !document.querySelector("main [role=alert]")`) // before the request has failed
	b.forgiveRequests()
	b.check()
}

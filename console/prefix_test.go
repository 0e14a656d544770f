// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/processor"
)

// addresses finds what pages and scripts ask the server for.
var addresses = regexp.MustCompile("['\"`]([./]*/(?:files/[\\w./]+|api/|login))|from '(\\./\\w+\\.js)'")

func TestTheConsoleWorksUnderAPrefix(t *testing.T) {
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	defer server.Close()
	c, err := console.ForCluster("secret", kgo.SeedBrokers(server.Listener.Addr().String())) // which no page here asks
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	mux.Handle("/admin/", http.StripPrefix("/admin", c))
	mux.Handle("/admin", http.StripPrefix("/admin", c))
	browser := server.Client()
	if browser.Jar, err = cookiejar.New(nil); err != nil {
		t.Fatal(err)
	}
	ask := func(method, address, form string, status int) (at *url.URL, found [][]string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(form))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Accept": {"text/html"}, "Content-Type": {"application/x-www-form-urlencoded"}}
		resp, err := browser.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err = errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != status {
			t.Fatalf("%s: status %d, %v", address, resp.StatusCode, err)
		}
		return resp.Request.URL, addresses.FindAllStringSubmatch(string(body), -1)
	}
	resolve := func(base *url.URL, path string) string { return base.ResolveReference(&url.URL{Path: path}).String() }
	for _, path := range []string{"/admin", "/admin/api/topics"} {
		if at, found := ask(http.MethodGet, server.URL+path, "", http.StatusUnauthorized); resolve(at, found[1][1]) != server.URL+"/admin/login" {
			t.Fatalf("the form at %s goes to %s", at, found[1][1])
		}
	}
	page, todo := ask(http.MethodPost, server.URL+"/admin/login", "token=secret", http.StatusOK)
	seen := map[string]bool{}
	for ; len(todo) > 0; todo = todo[1:] {
		address := resolve(page, todo[0][1])
		if module := todo[0][2]; module != "" {
			address = resolve(page, "files/"+module)
		}
		if !strings.HasPrefix(address, server.URL+"/admin/") {
			t.Fatalf("the page asks for %s", address)
		}
		if !seen[address] && strings.Contains(address, "/files/") {
			seen[address] = true
			_, found := ask(http.MethodGet, address, "", http.StatusOK)
			todo = append(todo, found...)
		}
	}
	if !seen[server.URL+"/admin/files/api.js"] {
		t.Errorf("the page loads %v", seen)
	}
}

func TestAnAddressWithABadPrefixIsRejected(t *testing.T) {
	unreachable := func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	for _, address := range []string{"shop:80/", "shop:80/admin/", "shop:80/a?b", "shop/admin", "/admin", "http://shop:80"} {
		cfg := processor.Config{Brokers: []string{"broker.invalid:1"}, Dial: unreachable, Queries: processor.Queries{Address: address}}
		if _, err := processor.Start(t.Context(), discarding(), cfg); err == nil || !strings.Contains(err.Error(), "the address of this instance") {
			t.Errorf("Start with the address %q = %v, want an error about it", address, err)
		}
	}
}

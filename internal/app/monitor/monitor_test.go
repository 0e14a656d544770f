// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// boundTo is a listener that claims another address.
type boundTo struct {
	net.Listener
	ip net.IP
}

func (l boundTo) Addr() net.Addr { return &net.TCPAddr{IP: l.ip} }

func TestOnlyALoopbackListenerRejectsTheNameOfAnotherHost(t *testing.T) {
	loopback := net.IPv4(127, 0, 0, 1)
	well, page := func() error { return nil }, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for _, c := range []struct {
		bound         net.IP
		token         bool
		host, request string
		want          int
	}{
		{loopback, false, "localhost:1", "POST /pause", 200},
		{loopback, false, "127.0.0.1:1", "GET /metrics", 200},
		{loopback, false, "other.example", "POST /pause", 403},
		{loopback, false, "other.example", "GET /metrics", 403},
		{loopback, false, "other.example", "GET /debug/pprof/", 403},
		{loopback, false, "other.example", "GET /readyz", 200},
		{loopback, false, "other.example", "GET /api/topics", 200}, // the console decides
		{loopback, true, "other.example", "GET /metrics", 200},
		{net.IPv4zero, false, "shop.svc.example", "GET /metrics", 200},
		{net.IPv4zero, false, "shop.svc.example", "GET /healthz", 200},
	} {
		s, err := Listen(":0", NewRegistry(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		s.listener = boundTo{s.listener, c.bound}
		checks := Checks{Healthy: well, Commands: map[string]func() error{"pause": well}, Handlers: map[string]http.Handler{"/debug/pprof/": page}, Console: page}
		if c.token {
			checks.Admits = func(*http.Request) bool { return true }
		}
		s.Serve(checks)
		method, path, _ := strings.Cut(c.request, " ")
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: loopback})
		w := httptest.NewRecorder()
		s.server.Handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, "http://"+c.host+path, nil))
		if err := s.Close(); err != nil || w.Code != c.want {
			t.Errorf("%+v: status %d, error %v", c, w.Code, err)
		}
	}
}

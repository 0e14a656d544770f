// SPDX-License-Identifier: Apache-2.0

// Package monitor is the HTTP server of a program: it serves metrics, health probes and the console.
package monitor

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// A Server serves these endpoints:
//
//	/metrics      in the format of Prometheus
//	/healthz      200, or 503 with the problem: the program should be restarted
//	/readyz       200, or 503 with the reason why the program is not ready
//	POST /NAME    for each of Checks.Commands
//
// It also serves the paths of Checks.Handlers and Checks.Console.
//
// Close stops it. A nil Server does nothing.
type Server struct {
	registry *prometheus.Registry
	listener net.Listener
	server   *http.Server
	log      *slog.Logger
	wg       sync.WaitGroup

	encrypted bool
}

// Checks configures the endpoints of a Server other than /metrics. Each function returns nil on success.
type Checks struct {
	Healthy  func() error
	Ready    func() error            // Healthy is used if Ready is nil
	Commands map[string]func() error // by name
	Handlers map[string]http.Handler // by the pattern of an [http.ServeMux]
	Console  http.Handler            // serves all other paths, and checks the token and the Host header itself
	TLS      *tls.Config             // nil: not encrypted

	// Admits, if set, authorizes a request. A rejected request can learn only the status codes of /healthz and /readyz.
	Admits func(*http.Request) bool
}

const consolePattern = "/"

// Hides reports whether a pattern of an [http.ServeMux] names a path that never reaches Checks.Console.
func Hides(pattern string) bool {
	_, path, _ := strings.Cut(pattern, "/")
	return path == "metrics" || path == "healthz" || path == "readyz"
}

// NewRegistry returns a registry with the metrics of the process and of the Go runtime.
func NewRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

// Listen listens on addr, or returns nil if addr is empty. An address without a host listens on the loopback interface
// only, because metrics reveal the names of topics and groups.
func Listen(addr string, registry *prometheus.Registry, log *slog.Logger) (*Server, error) {
	if addr == "" {
		return nil, nil
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	if host == "" {
		host = "127.0.0.1"
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	return &Server{registry: registry, listener: l, log: log}, nil
}

// Addr returns the address that the server listens on, or "" for a nil Server.
func (s *Server) Addr() string {
	if s == nil {
		return ""
	}
	return s.listener.Addr().String()
}

// URL returns the server's base URL, or "" for a nil Server.
func (s *Server) URL() string {
	switch {
	case s == nil:
		return ""
	case s.encrypted:
		return "https://" + s.Addr() + "/"
	}
	return "http://" + s.Addr() + "/"
}

// Serve starts serving in the background, until Close.
func (s *Server) Serve(c Checks) {
	if s == nil {
		return
	}
	if c.Ready == nil {
		c.Ready = c.Healthy
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelError), MaxRequestsInFlight: 4, Timeout: 20 * time.Second,
	}))
	mux.HandleFunc("GET /healthz", checkHandler(c.Healthy))
	mux.HandleFunc("GET /readyz", checkHandler(c.Ready))
	own := http.NewCrossOriginProtection() // keeps pages of other sites from sending commands through a browser
	for name, run := range c.Commands {
		mux.Handle("POST /"+name, own.Handler(checkHandler(run)))
	}
	for pattern, h := range c.Handlers {
		mux.Handle(pattern, h)
	}
	if c.Console != nil {
		mux.Handle(consolePattern, c.Console)
	}
	public := !s.listener.Addr().(*net.TCPAddr).IP.IsLoopback()
	s.server = &http.Server{Handler: c.guard(mux, public), ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: time.Minute, TLSConfig: c.TLS}
	serve := s.server.Serve
	if s.encrypted = c.TLS != nil; s.encrypted {
		serve = func(l net.Listener) error { return s.server.ServeTLS(l, "", "") }
	}
	s.wg.Go(func() {
		if err := serve(s.listener); !errors.Is(err, http.ErrServerClosed) {
			s.log.Error("serve HTTP", "err", err)
		}
	})
}

// guard wraps mux so that an unauthorized request can learn only the status codes of the health probes. If Admits is
// nil and the listener is on a loopback address, guard checks the Host header, against DNS rebinding. It does not for a
// public listener, which scrapers and probes reach under any host name, also through a local sidecar.
func (c *Checks) guard(mux *http.ServeMux, public bool) http.Handler {
	probes := map[string]func() error{"/healthz": c.Healthy, "/readyz": c.Ready}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var foreign error
		if _, pattern := mux.Handler(r); c.Admits == nil && !public && pattern != consolePattern {
			foreign = clientconfig.CheckHost(r)
		}
		switch probe := probes[r.URL.Path]; {
		case foreign == nil && (c.Admits == nil || c.Admits(r)):
			mux.ServeHTTP(w, r)
		case probe != nil:
			if probe() != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		case foreign != nil:
			http.Error(w, foreign.Error(), http.StatusForbidden)
		default:
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "the token is missing or wrong", http.StatusUnauthorized)
		}
	})
}

func checkHandler(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		text := "ok"
		if err := check(); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			text = err.Error()
		}
		fmt.Fprintln(w, text) //nolint:errcheck // the client has gone
	}
}

// Close stops the server and waits for it.
func (s *Server) Close() error {
	if s == nil {
		return nil
	}
	if s.server == nil {
		return s.listener.Close()
	}
	err := s.server.Close()
	s.wg.Wait()
	return err
}

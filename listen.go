// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/app/monitor"
	"github.com/millrace/millrace/processor"
)

// listen starts the HTTP servers that cfg asks for. It returns a nil registry if no server exposes metrics.
func (i *Instance) listen(cfg Config, queries *processor.Queries) (prometheus.Registerer, error) {
	registry := monitor.NewRegistry()
	i.control = cfg.Control
	var err error
	if i.server, err = monitor.Listen(cfg.Metrics, registry, i.log); err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	checks := monitor.Checks{Healthy: i.healthy, Ready: i.isReady}
	if cfg.Control {
		checks.Commands = map[string]func() error{"pause": i.command((*processor.App).Pause), "resume": i.command((*processor.App).Resume)}
	}
	i.server.Serve(checks)
	if i.http, err = monitor.Listen(cfg.HTTP, registry, i.log); cfg.httpOrFree && errors.Is(err, syscall.EADDRINUSE) {
		i.http, err = monitor.Listen(":0", registry, i.log)
	}
	if err != nil {
		return nil, fmt.Errorf("HTTP: %w", err)
	}
	if i.http == nil && i.server == nil {
		return nil, nil
	}
	return registry, i.serveConsole(cfg, queries)
}

// serveConsole serves the console, the JSON API and queries, and sets the address that is advertised to the other
// instances.
func (i *Instance) serveConsole(cfg Config, queries *processor.Queries) error {
	if i.http == nil {
		return nil
	}
	i.http.Serve(monitor.Checks{Healthy: i.healthy, Ready: i.isReady, Console: http.HandlerFunc(i.serveHTTP), TLS: cfg.HTTPTLS})
	addr := i.http.Addr()
	known := queries.Token != "" || cfg.HTTPTLS != nil && cfg.HTTPTLS.ClientAuth == tls.RequireAndVerifyClientCert
	if host, _, err := net.SplitHostPort(addr); err == nil && !known && !net.ParseIP(host).IsLoopback() {
		i.log.Warn("anyone who reaches this address can read the tables and topics of the application: set a token", "http", addr)
	}
	if queries.Address != "" {
		return nil
	}
	var err error
	queries.Address, err = reachable(addr)
	return err
}

// Handle serves an endpoint of the program at the HTTP address, beside the console. The pattern is that of an
// [http.ServeMux]. Requests need the same token as the console, and those that a browser sends for another site may
// only read. A response must be written within a minute, unless h extends that with an [http.ResponseController].
//
// At a shutdown, new requests get the status 503, and running ones have 3 s before their contexts end. Handle returns
// an error if there is no HTTP address, or if the pattern is invalid or conflicts with another.
func (i *Instance) Handle(pattern string, h http.Handler) error {
	c := i.pages.Load()
	switch {
	case c == nil:
		return fmt.Errorf("serve %q: there is no HTTP address: set --http or Config.HTTP", pattern)
	case h == nil:
		return fmt.Errorf("serve %q: the handler is nil", pattern)
	case monitor.Hides(pattern):
		return fmt.Errorf("serve %q: the instance serves this path itself", pattern)
	}
	if err := c.Handle(pattern, i.guests.serving(h)); err != nil {
		return fmt.Errorf("serve %q: %w", pattern, err)
	}
	return nil
}

// serveHTTP passes a request to the console, or returns 503 while the application starts.
func (i *Instance) serveHTTP(w http.ResponseWriter, r *http.Request) {
	if c := i.pages.Load(); c != nil {
		c.ServeHTTP(w, r)
		return
	}
	w.Header().Set("Retry-After", "1")
	http.Error(w, "the application is starting", http.StatusServiceUnavailable)
}

func (i *Instance) startConsole(registry prometheus.Registerer) error {
	if i.http == nil {
		return nil
	}
	var options []console.Option
	if i.control {
		options = append(options, console.Control())
	}
	c, err := console.New(i.App, options...)
	if err != nil {
		return err
	}
	registry.MustRegister(c.Collector())
	i.pages.Store(c)
	return nil
}

// reachable returns the address to advertise for a listener. If addr is a wildcard, the advertised host is the first
// global unicast address of this machine.
func reachable(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || !net.ParseIP(host).IsUnspecified() {
		return addr, err
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("find the address of this machine: %w", err)
	}
	for _, a := range all {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			return net.JoinHostPort(ip.IP.String(), port), nil
		}
	}
	return "", errors.New("this machine has no address for the other instances: set Engine.Queries.Address")
}

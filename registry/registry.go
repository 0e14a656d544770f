// SPDX-License-Identifier: Apache-2.0

// Package registry is a schema registry for Avro, Protobuf and JSON Schema, with the HTTP API that Confluent's clients
// use. It keeps the schemas in a compacted topic of any Kafka cluster, in Confluent's format. Several registries may
// share one topic, and each of them accepts writes.
//
// docs/guide/registry.md is the manual.
package registry

import (
	"cmp"
	"context"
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
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/registry/internal/policy"
	"github.com/millrace/millrace/registry/internal/store"
)

// Config configures a registry's storage and HTTP server.
type Config struct {
	Brokers       []string  // seed brokers, as host:port. Required, unless ClientOptions set them.
	ClientOptions []kgo.Opt // TLS, SASL or a dialer for the brokers. Default: none.

	Topic             string        // holds the schemas; created if missing. Default: "_schemas".
	ReplicationFactor int16         // used if Topic must be created. Default: 3, or less on a smaller cluster.
	Compatibility     string        // the compatibility level, unless one is set through the API. Default: "BACKWARD".
	Timeout           time.Duration // how long Open or a write waits for the cluster. Default: 30s.

	// Listen is the TCP address of the API. An empty host means 127.0.0.1, and port 0 picks a free port. Default: none;
	// the registry serves only as an [http.Handler].
	Listen string
	TLS    *tls.Config // encrypts the connections to Listen. Default: no encryption.

	User, Password string // credentials for basic authentication. Default: no authentication.

	Logger  *slog.Logger          // Default: slog.Default().
	Metrics prometheus.Registerer // Default: no metrics.
}

func (c *Config) complete() (err error) {
	c.Topic, c.Timeout, c.Logger = cmp.Or(c.Topic, subjects.DefaultTopic), cmp.Or(c.Timeout, 30*time.Second), cmp.Or(c.Logger, slog.Default())
	switch {
	case len(c.Brokers) == 0 && len(c.ClientOptions) == 0:
		return errors.New("Brokers is empty")
	case c.Timeout < 0 || c.ReplicationFactor < 0:
		return errors.New("the timeout and the replication factor can't be negative")
	case (c.User == "") != (c.Password == ""):
		return errors.New("basic authentication needs both a user and a password")
	case strings.Contains(c.User, ":"):
		return errors.New("the name of a user can't have a colon")
	case c.TLS != nil && (c.Listen == "" || len(c.TLS.Certificates) == 0 && c.TLS.GetCertificate == nil && c.TLS.GetConfigForClient == nil):
		return errors.New("TLS needs an address to listen on, and a certificate")
	}
	if strings.HasPrefix(c.Listen, ":") {
		c.Listen = "127.0.0.1" + c.Listen
	}
	options := []kgo.Opt{kgo.ClientID("millrace-registry"), decompress.Limit()}
	if len(c.Brokers) > 0 {
		options = append(options, kgo.SeedBrokers(c.Brokers...))
	}
	c.ClientOptions = append(options, c.ClientOptions...)
	c.Compatibility, err = policy.ParseLevel(cmp.Or(c.Compatibility, "BACKWARD"))
	return err
}

// A Registry is a running schema registry. It must be closed.
type Registry struct {
	cfg     Config
	store   *store.Store
	metrics *metrics
	server  *http.Server // nil without Config.Listen
	url     string
	public  bool // the server listens on more than the loopback interface
	serving sync.WaitGroup
	closing sync.Once

	largeBodyLock chan struct{} // held by a request with a large body
}

// Open reads the schemas topic and starts serving. ctx bounds only the start.
func Open(ctx context.Context, cfg Config) (*Registry, error) {
	r := &Registry{cfg: cfg, largeBodyLock: make(chan struct{}, 1)}
	if err := r.open(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("registry: %w", err), r.Close())
	}
	names, versions := r.store.Size()
	r.cfg.Logger.Info("registry started", "url", r.url, "topic", r.cfg.Topic, "subjects", names, "versions", versions)
	return r, nil
}

func (r *Registry) open(ctx context.Context) (err error) {
	c := &r.cfg
	if err := c.complete(); err != nil {
		return err
	}
	r.store, err = store.Open(ctx, store.Config{Client: c.ClientOptions, Topic: c.Topic, Replicas: c.ReplicationFactor, Timeout: c.Timeout, Logger: c.Logger})
	if err != nil {
		return err
	}
	if r.metrics, err = newMetrics(r.store, c.Metrics); err != nil || c.Listen == "" {
		return err
	}
	return r.listen()
}

func (r *Registry) listen() error {
	l, err := net.Listen("tcp", r.cfg.Listen)
	if err != nil {
		return err
	}
	r.public = !l.Addr().(*net.TCPAddr).IP.IsLoopback()
	if r.url = "http://" + l.Addr().String(); r.cfg.TLS != nil {
		r.url, l = "https://"+l.Addr().String(), tls.NewListener(l, r.cfg.TLS)
	}
	r.server = &http.Server{
		Handler: r, ErrorLog: slog.NewLogLogger(r.cfg.Logger.Handler(), slog.LevelWarn),
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute + r.cfg.Timeout, WriteTimeout: 2*time.Minute + r.cfg.Timeout, IdleTimeout: 2 * time.Minute,
	}
	r.serving.Go(func() {
		if err := r.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			r.cfg.Logger.Error("serve the registry", "err", err)
		}
	})
	return nil
}

// URL returns the address to give to clients, or "" without Config.Listen.
func (r *Registry) URL() string { return r.url }

// Health returns an error if the registry must be restarted before it accepts writes again, because its topic was
// truncated or recreated. An unreachable cluster does not cause an error.
func (r *Registry) Health() error {
	if err := r.store.Behind(); errors.Is(err, topicreader.ErrLost) {
		return err
	}
	return nil
}

// Close stops the registry. Requests in flight get two seconds to finish.
func (r *Registry) Close() (err error) {
	r.closing.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if r.server != nil && r.server.Shutdown(ctx) != nil {
			err = r.server.Close()
		}
		r.serving.Wait()
		if r.metrics != nil && r.cfg.Metrics != nil {
			r.cfg.Metrics.Unregister(r.metrics)
		}
		if r.store != nil {
			r.store.Close()
		}
	})
	return err
}

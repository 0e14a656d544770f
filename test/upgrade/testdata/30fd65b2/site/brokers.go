// SPDX-License-Identifier: Apache-2.0

// Package site is a broker or a cluster with logins, a schema registry and connectors. The
// release has filled it and was killed. The package compiles with the release and with
// today's code, and is never changed.
package site

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
)

// ages is longer than the data will be tested.
const ages = 50 * 365 * 24 * time.Hour

// A Site has brokers with the host names b1, b2 and so on, which only [Site.Dial] resolves.
type Site struct {
	Brokers []*broker.Broker
	// Client and Admin need no login and no ACL.
	Client *kgo.Client
	Admin  *kadm.Client

	log   *slog.Logger
	ports sync.Map // from a broker's address to a free port of the loopback interface
}

// Open opens n brokers in subdirectories of dir. They expire nothing because of its age.
func Open(ctx context.Context, dir string, n int, mirror broker.Mirror, log *slog.Logger) (*Site, error) {
	s := &Site{Brokers: make([]*broker.Broker, n), log: log}
	var hosts []string
	for i := range n {
		hosts = append(hosts, fmt.Sprint("b", i+1))
	}
	var opening sync.WaitGroup
	errs := make([]error, n)
	for i, host := range hosts {
		cfg := broker.Config{
			Dir: filepath.Join(dir, host), Logger: log, Mirror: mirror, OffsetsPartitions: 2, TransactionPartitions: 2,
			Listeners: []broker.Listener{{Addr: host + ":9092", Advertise: host + ":9092", SASL: &broker.SASL{}}}, ListenFunc: s.listen,
			OffsetsRetention: ages, ProducerExpiry: ages, TransactionalIDExpiration: ages, RetentionCheckInterval: ages, CleanerBackoff: ages,
		}
		if n > 1 {
			cfg.Cluster = broker.Cluster{Peers: hosts, Addr: host, Secret: "a secret for the tests", Dial: s.Dial, PreferredLeaderInterval: -1}
		}
		opening.Go(func() { s.Brokers[i], errs[i] = broker.Open(ctx, cfg) })
	}
	opening.Wait()
	err := errors.Join(errs...)
	if err == nil {
		s.Client, err = kgo.NewClient(s.Options()...)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.Admin = kadm.NewClient(s.Client)
	return s, nil
}

// Options are those of a client that needs no login, followed by more.
func (s *Site) Options(more ...kgo.Opt) []kgo.Opt {
	first := s.Brokers[0]
	return append([]kgo.Opt{kgo.SeedBrokers(first.Bootstrap()...), kgo.Dialer(first.Dial), kgo.MetadataMinAge(20 * time.Millisecond)}, more...)
}

func (s *Site) listen(network, addr string) (net.Listener, error) {
	l, err := net.Listen(network, "127.0.0.1:0")
	if err == nil {
		s.ports.Store(addr, l.Addr().String())
	}
	return l, err
}

// Dial connects to a listener of a broker.
func (s *Site) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	port, ok := s.ports.Load(addr)
	if !ok {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	return new(net.Dialer).DialContext(ctx, network, port.(string))
}

// Close closes all brokers at the same time.
func (s *Site) Close() error {
	if s.Client != nil {
		s.Client.Close()
	}
	var closing sync.WaitGroup
	errs := make([]error, len(s.Brokers))
	for i, b := range s.Brokers {
		if b != nil {
			closing.Go(func() { errs[i] = b.Close() })
		}
	}
	closing.Wait()
	return errors.Join(errs...)
}

// Await polls a condition. Its last error is returned when ctx ends.
func Await(ctx context.Context, holds func() error) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		err := holds()
		if err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}

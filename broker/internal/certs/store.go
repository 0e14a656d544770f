// SPDX-License-Identifier: Apache-2.0

// Package certs provides TLS for one listener: it loads certificates and keys, reloads them when their files change,
// and derives a user name from a client certificate as Apache Kafka does.
package certs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// Config has the fields of broker.TLS, which describes them.
type Config struct {
	Cert, Key, Password        string
	ClientCA, ClientCAPassword string
	ClientCertOptional         bool
	PrincipalRules             string
	MinVersion, MaxVersion     uint16
	CipherSuites               []uint16
}

// pollInterval is how often the files are checked. The check compares contents, not modification times: a copied file
// may keep its time, and Kubernetes updates files by swapping a parent symlink.
const pollInterval = time.Second

// A Store holds the current certificates. It is safe for concurrent use.
type Store struct {
	cfg     Config
	rules   Rules
	log     *slog.Logger
	first   contents // the files as Open read them
	current atomic.Pointer[tls.Config]
}

// contents is a snapshot of a store's files.
type contents struct{ cert, key, clientCA, failure string }

// Open reads the files of cfg. [Store.Run] reloads them when they change.
func Open(cfg Config, log *slog.Logger) (*Store, error) {
	if cfg.Cert == "" {
		return nil, errors.New("TLS needs a certificate (ssl.keystore.location)")
	}
	cfg.Key = cmp.Or(cfg.Key, cfg.Cert)
	rules, err := ParseRules(cfg.PrincipalRules)
	if err != nil {
		return nil, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	s := &Store{cfg: cfg, rules: rules, log: log}
	s.first = s.read()
	return s, s.load(s.first)
}

// TLS returns the configuration for a new connection.
func (s *Store) TLS() *tls.Config { return s.current.Load() }

// Expiry returns when the listener's certificate expires.
func (s *Store) Expiry() time.Time { return s.TLS().Certificates[0].Leaf.NotAfter }

// User returns the user name for a certificate's DER subject.
func (s *Store) User(subject []byte) (string, error) {
	dn, err := DistinguishedName(subject)
	if err != nil {
		return "", err
	}
	return s.rules.User(dn)
}

// Run reloads the files when they have changed and then stayed the same for one interval, until ctx ends. If they are
// invalid, the old certificates stay in use.
func (s *Store) Run(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	tried, before := s.first, s.first
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := s.read()
		if now == before && now != tried {
			tried = now
			if err := s.load(now); err != nil {
				s.log.Error("reloading the certificates failed: the old ones stay in use", "err", err)
			} else {
				s.log.Info("certificates are reloaded", "expires", s.Expiry())
			}
		}
		before = now
	}
}

func (s *Store) read() contents {
	cert, certErr := read(s.cfg.Cert)
	key, keyErr := read(s.cfg.Key)
	clientCA, caErr := read(s.cfg.ClientCA)
	if err := cmp.Or(certErr, keyErr, caErr); err != nil {
		return contents{failure: err.Error()}
	}
	return contents{cert: cert, key: key, clientCA: clientCA}
}

func (s *Store) load(files contents) error {
	if files.failure != "" {
		return errors.New(files.failure)
	}
	pair, err := s.keyPair(files)
	if err != nil {
		return err
	}
	next := &tls.Config{
		Certificates: []tls.Certificate{pair},
		MinVersion:   max(s.cfg.MinVersion, tls.VersionTLS12), MaxVersion: s.cfg.MaxVersion, CipherSuites: s.cfg.CipherSuites,
		SessionTicketsDisabled: true, // every connection is checked against the current certificates
	}
	if s.cfg.ClientCA != "" {
		if next.ClientCAs, err = parseAuthorities(files.clientCA, s.cfg.ClientCAPassword); err != nil {
			return fmt.Errorf("client certificate authorities in %s: %w", nameOf(s.cfg.ClientCA), err)
		}
		next.ClientAuth = tls.RequireAndVerifyClientCert
		if s.cfg.ClientCertOptional {
			next.ClientAuth = tls.VerifyClientCertIfGiven
		}
	}
	if now := time.Now(); now.Before(pair.Leaf.NotBefore) || now.After(pair.Leaf.NotAfter) {
		s.log.Warn("certificate is not valid now: clients will reject it", "from", pair.Leaf.NotBefore, "until", pair.Leaf.NotAfter)
	}
	s.current.Store(next)
	return nil
}

func (s *Store) keyPair(files contents) (tls.Certificate, error) {
	chain, err := parseChain(files.cert, s.cfg.Password)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certificate in %s: %w", nameOf(s.cfg.Cert), err)
	}
	key, err := parseKey(files.key, s.cfg.Password)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("key in %s: %w", nameOf(s.cfg.Key), err)
	}
	pair, ok := pairOf(chain, key)
	if !ok {
		return pair, fmt.Errorf("the key in %s belongs to no certificate in %s", nameOf(s.cfg.Key), nameOf(s.cfg.Cert))
	}
	return pair, nil
}

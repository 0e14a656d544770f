// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
)

const defaultTimeout = 5 * time.Second

var headerName = regexp.MustCompile(`^[\w.-]+$`)

// Config has the fields of schema.Config, which documents them.
type Config struct {
	URL            string
	User, Password string
	Token          func(context.Context) (string, error)
	Headers        map[string]string
	TLS            *tls.Config
	Timeout        time.Duration
}

// A Client accesses one registry. It keeps no connection and no goroutine, because requests are rare.
type Client struct {
	server, memory *backend
	current        atomic.Pointer[backend]

	mu          sync.Mutex
	users       []*schemabinding.User
	drivers     int
	unavailable bool
}

// A backend is a registry server or an in-memory registry. Schema ids are valid in one backend only, so every cache
// entry records its backend.
type backend struct {
	api
	err   error    // a configuration error; api is then nil
	local bool     // in memory, so no other process registers schemas
	docs  sync.Map // referenced schemas: subjectVersion to *Doc
}

// api is the part of sr.Client that this package uses.
type api interface {
	RegisterSchema(ctx context.Context, subject string, s sr.Schema, id, version int) (int, error)
	LookupSchema(ctx context.Context, subject string, s sr.Schema) (sr.SubjectSchema, error)
	SchemaByID(ctx context.Context, id int) (sr.Schema, error)
	SchemaByGUID(ctx context.Context, guid string) (sr.SubjectSchema, error)
	SchemaByVersion(ctx context.Context, subject string, version int) (sr.SubjectSchema, error)
	SubjectVersions(ctx context.Context, subject string) ([]int, error)
}

// NewClient returns a client for a registry server. A configuration error is reported when the client is used.
func NewClient(cfg Config) *Client {
	options, err := cfg.options()
	if err != nil {
		return Broken(err)
	}
	server, err := sr.NewClient(options...)
	if err != nil {
		return Broken(err)
	}
	return newClient(&backend{api: server})
}

// Broken returns a client whose requests fail with err, except under a test driver.
func Broken(err error) *Client {
	return newClient(&backend{err: fmt.Errorf("%w: %w", errAccess, err)})
}

// InMemory returns a client with an in-memory registry.
func InMemory() *Client {
	c := newClient(newMemory())
	c.memory = c.server
	return c
}

func newClient(server *backend) *Client {
	c := &Client{server: server, memory: newMemory()}
	c.current.Store(server)
	return c
}

// Err returns the configuration error, if any.
func (c *Client) Err() error { return c.server.err }

// API returns the underlying HTTP client, for requests that this package does not make. It is nil after a configuration
// error, and for an in-memory registry.
func (c *Client) API() *sr.Client {
	server, _ := c.server.api.(*sr.Client)
	return server
}

func (cfg Config) options() ([]sr.ClientOpt, error) {
	urls, err := cfg.addresses()
	switch {
	case err != nil:
		return nil, err
	case cfg.User != "" && cfg.Token != nil:
		return nil, errors.New("give a user or a token, not both")
	case cfg.User == "" && cfg.Password != "":
		return nil, errors.New("a password needs a user")
	case cfg.Timeout < 0:
		return nil, errors.New("the timeout is negative")
	case cfg.Timeout == 0:
		cfg.Timeout = defaultTimeout
	}
	for name, value := range cfg.Headers {
		if !headerName.MatchString(name) || strings.ContainsFunc(value, unicode.IsControl) {
			return nil, fmt.Errorf("the header %.100q has an invalid name or value", name)
		}
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: cfg.TLS, DisableKeepAlives: true}
	return []sr.ClientOpt{
		sr.URLs(urls...), sr.UserAgent("millrace"), sr.PreReq(func(r *http.Request) error { qualify(r); return cfg.authorize(r) }),
		sr.HTTPClient(&http.Client{Transport: transport, Timeout: cfg.Timeout}),
	}, nil
}

// addresses returns the URLs. It moves their credentials into cfg, because error messages quote URLs.
func (cfg *Config) addresses() (urls []string, _ error) {
	for text := range strings.SplitSeq(cfg.URL, ",") {
		u, err := url.Parse(strings.TrimSpace(text))
		switch {
		case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
			return nil, errors.New("the URL must look like http://host:8081 or https://host")
		case cfg.TLS != nil && u.Scheme != "https":
			return nil, errors.New("TLS settings need a URL with https")
		case u.User != nil && cfg.User != "" && cfg.User != u.User.Username():
			return nil, errors.New("two different users are given")
		case u.User != nil:
			cfg.User = u.User.Username()
			if password, ok := u.User.Password(); ok {
				cfg.Password = password
			}
			u.User = nil
		}
		urls = append(urls, u.String())
	}
	return urls, nil
}

// subjectHint is the context key for the subject of a lookup by id. Passing the subject with sr.WithParams would
// replace the other parameters.
type subjectHint struct{}

// qualify adds query parameters to a GET request. One lets the registry find a schema in another schema context. The
// other makes it include the context in the names of the schema's references.
func qualify(r *http.Request) {
	if r.Method != http.MethodGet {
		return
	}
	query := r.URL.Query()
	query.Set("referenceFormat", "qualified")
	if subject, _ := r.Context().Value(subjectHint{}).(string); subject != "" {
		query.Set("subject", subject)
	}
	r.URL.RawQuery = query.Encode()
}

func (cfg Config) authorize(r *http.Request) error {
	for name, value := range cfg.Headers {
		r.Header.Set(name, value)
	}
	if cfg.User != "" {
		r.SetBasicAuth(cfg.User, cfg.Password)
	}
	if cfg.Token == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), cfg.Timeout)
	defer cancel()
	token, err := cfg.Token(ctx)
	r.Header.Set("Authorization", "Bearer "+token)
	return err
}

var errBothUses = errors.New("a test driver and a running application use one schema.Registry at the same time: give each its own")

// Attach implements schemabinding.Registry.
func (c *Client) Attach(u *schemabinding.User) (func(), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current.Load() == c.memory && c.memory != c.server {
		return nil, errBothUses
	}
	if c.server.err != nil {
		return nil, c.server.err
	}
	c.users = append(c.users, u)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.users = slices.DeleteFunc(c.users, func(x *schemabinding.User) bool { return x == u })
	}, nil
}

// Offline implements schemabinding.Registry.
func (c *Client) Offline() (func(), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.users) > 0 && !c.server.local {
		return nil, errBothUses
	}
	c.drivers++
	c.current.Store(c.memory)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.drivers--; c.drivers == 0 {
			c.current.Store(c.server)
		}
	}, nil
}

var noUser = &schemabinding.User{Context: context.Background(), Log: slog.New(slog.DiscardHandler)}

// user returns the application on whose behalf requests are made, preferring one that is not closing.
func (c *Client) user() *schemabinding.User {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := noUser
	for _, u = range c.users {
		if u.Context.Err() == nil {
			break
		}
	}
	return u
}

// recordResult counts a failed request, and logs when an outage of the registry begins and ends.
func (c *Client) recordResult(err error) {
	unavailable := errors.Is(err, schemabinding.ErrUnavailable)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range c.users {
		if unavailable {
			u.Failures.Add(1)
		}
		switch {
		case unavailable == c.unavailable || u.Context.Err() != nil:
		case unavailable:
			u.Log.Warn("waiting for the schema registry", "cause", err)
		default:
			u.Log.Info("the schema registry is back")
		}
	}
	c.unavailable = unavailable
}

// SPDX-License-Identifier: Apache-2.0

package oauth

import (
	"cmp"
	"context"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/millrace/millrace/internal/encoding/charset"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	fetchPause   = 5 * time.Second // minimum time between two fetches; shorter than the clients' timeouts
	fetchTimeout = 10 * time.Second
	retryAfter   = 30 * time.Second
	maxKeysBytes = 4 << 20
	minRSABits   = 2048 // RFC 7518
)

// A keyring holds the keys of the last successful fetch.
type keyring struct {
	from   *url.URL
	client http.Client
	log    *slog.Logger
	asked  chan struct{} // requests a fetch; has capacity 1, so concurrent requests share one

	mu      sync.Mutex
	keys    []jose.JSONWebKey
	fetched chan struct{} // closed when the next fetch ends; a fetch already running does not count
}

func openKeyring(ctx context.Context, cfg Config, log *slog.Logger) (*keyring, error) {
	from, err := url.Parse(cfg.KeysURL)
	if err != nil || from.Scheme != "https" && from.Scheme != "http" && from.Scheme != "file" {
		return nil, errors.New("the address of the provider's keys must be a URL with https:, http: or file:")
	}
	r := &keyring{
		from: from, log: log, asked: make(chan struct{}, 1), fetched: make(chan struct{}),
		client: http.Client{Transport: cfg.Transport, Timeout: fetchTimeout, CheckRedirect: checkRedirect},
	}
	return r, r.refresh(ctx)
}

func checkRedirect(to *http.Request, via []*http.Request) error {
	if via[0].URL.Scheme == "https" && to.URL.Scheme != "https" {
		return errors.New("a redirect leaves https")
	}
	if len(via) >= 10 {
		return errors.New("too many redirects")
	}
	return nil
}

func (r *keyring) current() []jose.JSONWebKey {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.keys
}

// ask requests a fetch, and returns a channel that is closed after it.
func (r *keyring) ask() <-chan struct{} {
	r.mu.Lock()
	fetched := r.fetched
	r.mu.Unlock()
	select {
	case r.asked <- struct{}{}:
	default:
	}
	return fetched
}

func (r *keyring) run(ctx context.Context, every time.Duration) {
	for due := time.After(every); ; {
		select {
		case <-ctx.Done():
			return
		case <-due:
		case <-r.asked:
		}
		due = time.After(every)
		if err := r.refresh(ctx); err != nil && ctx.Err() == nil {
			r.log.Error("refreshing the keys of the OAuth provider failed", "err", err, "keys_in_force", len(r.current()))
			due = time.After(min(every, retryAfter))
		}
		_ = backoff.Sleep(ctx, fetchPause) // the next iteration sees the end of ctx
	}
}

func (r *keyring) refresh(ctx context.Context) error {
	r.mu.Lock()
	fetched := r.fetched
	r.fetched = make(chan struct{})
	r.mu.Unlock()
	defer close(fetched)

	where := url.URL{Scheme: r.from.Scheme, Opaque: r.from.Opaque, Host: r.from.Host, Path: r.from.Path} // without secrets
	keys, err := r.fetch(ctx)
	if err != nil {
		return fmt.Errorf("fetch keys from %s: %w", &where, err)
	}
	r.mu.Lock()
	r.keys = keys
	r.mu.Unlock()
	if len(keys) == 0 {
		return fmt.Errorf("%s has no public key for signatures (RSA from %d bits, EC, Ed25519)", &where, minRSABits)
	}
	return nil
}

func (r *keyring) fetch(ctx context.Context) ([]jose.JSONWebKey, error) {
	if r.from.Scheme == "file" {
		f, err := os.Open(cmp.Or(r.from.Path, r.from.Opaque))
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return parseKeys(f)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.from.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Close = true // no idle connection outlives the broker
	resp, err := r.client.Do(req)
	if err != nil {
		return nil, errors.Unwrap(err) // drop the *url.Error, which quotes the whole URL with any secrets
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %d", resp.StatusCode)
	}
	return parseKeys(resp.Body)
}

// parseKeys reads a JWKS document. It skips keys that it cannot use, because providers also publish encryption keys and
// keys of other types.
func parseKeys(from io.Reader) ([]jose.JSONWebKey, error) {
	var set struct{ Keys []json.RawMessage }
	text := charset.NewReader(io.LimitReader(from, maxKeysBytes))
	if err := json.NewDecoder(text).Decode(&set); err != nil {
		return nil, fmt.Errorf("want a JWKS of at most %d MiB: %w", maxKeysBytes>>20, err)
	}
	if set.Keys == nil {
		return nil, errors.New(`it has no "keys": want the address that the provider calls jwks_uri`)
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		if k, ok := parseKey(raw); ok {
			keys = append(keys, k)
		}
	}
	return keys, nil
}

func parseKey(raw []byte) (k jose.JSONWebKey, ok bool) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil {
		return k, false
	}
	// Remove certificates and their thumbprints. They are not needed, and package jose rejects the key if one is
	// malformed.
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(fields, name)
	}
	raw, err := json.Marshal(fields)
	if err != nil || k.UnmarshalJSON(raw) != nil || !k.IsPublic() || k.Use != "" && k.Use != "sig" {
		return k, false
	}
	public, isRSA := k.Key.(*rsa.PublicKey)
	return k, !isRSA || public.N.BitLen() >= minRSABits
}

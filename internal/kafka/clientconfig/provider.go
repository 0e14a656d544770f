// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// providerTimeout bounds a request for a token.
const providerTimeout = 10 * time.Second

// A provider gets tokens by OAuth's client credentials grant (RFC 6749, section 4.4).
type provider struct {
	url, id, secret, scope string
	client                 *http.Client
	current                chan grant // capacity 1: empty while a login uses or renews the grant
}

type grant struct {
	token          string
	renew, expires time.Time
}

func newProvider(t Tokens, s SASL, ca string) (*provider, error) {
	u, err := url.Parse(t.URL)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		return nil, errors.New("--token-url: want https://HOST/PATH, without a user or a password in it")
	}
	if s.User == "" || s.Password == "" {
		return nil, errors.New("--token-url needs the client id as --user and its secret as --password")
	}
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		if trust.RootCAs, err = Trusted(ca); err != nil {
			return nil, fmt.Errorf("--ca: %w", err)
		}
	}
	p := &provider{url: t.URL, id: s.User, secret: s.Password, scope: t.Scope, current: make(chan grant, 1)}
	p.client = &http.Client{
		Timeout:       providerTimeout,
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: trust, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // never send the secret to another address
	}
	p.current <- grant{}
	return p, nil
}

// token returns the current token, and renews it after half of its lifetime. If renewal fails, the old token stays in
// use, and the next attempt is after half of the remaining time.
func (p *provider) token(ctx context.Context) (string, error) {
	var g grant
	select {
	case g = <-p.current:
		defer func() { p.current <- g }()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if time.Now().Before(g.renew) {
		return g.token, nil
	}
	switch token, lifetime, err := p.request(ctx); {
	case err == nil:
		g.token, g.expires = token, time.Now().Add(lifetime)
	case time.Until(g.expires) < providerTimeout: // the old token might expire before the broker sees it
		return "", fmt.Errorf("get a token for %q from %s: %w", p.id, p.url, err)
	}
	g.renew = time.Now().Add(time.Until(g.expires) / 2)
	return g.token, nil
}

func (p *provider) request(ctx context.Context) (token string, lifetime time.Duration, _ error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if p.scope != "" {
		form.Set("scope", p.scope)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	req.SetBasicAuth(url.QueryEscape(p.id), url.QueryEscape(p.secret))
	resp, err := p.client.Do(req)
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "", 0, untrusted
	}
	if err != nil {
		return "", 0, temporaryError{err}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxTokenBytes))
	if err != nil {
		return "", 0, temporaryError{err}
	}
	return parseGrant(resp.StatusCode, body)
}

// parseGrant parses a provider's response. The lifetime is 0 if the response has none.
func parseGrant(status int, body []byte) (token string, lifetime time.Duration, _ error) {
	var response struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"` // some providers send a string
		Error   string      `json:"error"`
	}
	_ = json.Unmarshal(body, &response) // the fields stay empty
	switch {
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return "", 0, temporaryError{fmt.Errorf("status %d", status)}
	case response.Error != "":
		return "", 0, fmt.Errorf("status %d, %.100q: %w", status, response.Error, kerr.SaslAuthenticationFailed)
	case response.Token == "":
		return "", 0, fmt.Errorf("status %d without an access_token: %w", status, kerr.SaslAuthenticationFailed)
	}
	lifetime, _ = time.ParseDuration(response.Seconds.String() + "s")
	return response.Token, lifetime, nil
}

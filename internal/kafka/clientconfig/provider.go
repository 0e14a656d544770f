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
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // the secret goes to one address
	}
	p.current <- grant{}
	return p, nil
}

// token returns the current token, and renews it after half of its lifetime. While the
// provider fails, the token serves on; the next try is after half of the time that is left.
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
	switch token, lifetime, err := p.ask(ctx); {
	case err == nil:
		g.token, g.expires = token, time.Now().Add(lifetime)
	case time.Until(g.expires) < providerTimeout: // it might expire on its way
		return "", fmt.Errorf("get a token for %q from %s: %w", p.id, p.url, err)
	}
	g.renew = time.Now().Add(time.Until(g.expires) / 2)
	return g.token, nil
}

func (p *provider) ask(ctx context.Context) (token string, lifetime time.Duration, _ error) {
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

// parseGrant reads a provider's answer. The lifetime is 0 if the answer has none.
func parseGrant(status int, body []byte) (token string, lifetime time.Duration, _ error) {
	var answer struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"` // some providers send a string
		Error   string      `json:"error"`
	}
	_ = json.Unmarshal(body, &answer) // the fields stay empty
	switch {
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return "", 0, temporaryError{fmt.Errorf("status %d", status)}
	case answer.Error != "":
		return "", 0, fmt.Errorf("status %d, %.100q: %w", status, answer.Error, kerr.SaslAuthenticationFailed)
	case answer.Token == "":
		return "", 0, fmt.Errorf("status %d without an access_token: %w", status, kerr.SaslAuthenticationFailed)
	}
	lifetime, _ = time.ParseDuration(answer.Seconds.String() + "s")
	return answer.Token, lifetime, nil
}

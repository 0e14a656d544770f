// SPDX-License-Identifier: Apache-2.0

// Package httpclient sends the HTTP requests of connectors, with credentials, TLS, response size limits and retries.
// Its errors name a server only by scheme and host, because paths and queries often hold secrets.
package httpclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/connect/httpopt"
)

// maxResponseBytes limits the size of a response body, after decompression.
const maxResponseBytes = 256 << 20

// A Client is safe for concurrent use, and must be closed. It does not follow redirects, which could turn a POST into a
// GET or send credentials to another server.
type Client struct {
	options   httpopt.Client
	header    http.Header
	transport *http.Transport
	log       *slog.Logger
}

// Open loads the TLS files and returns a client that keeps up to the given number of idle connections per server.
func Open(o httpopt.Client, connections int, log *slog.Logger) (*Client, error) {
	secure, err := TLS(o.CA, o.Cert, o.Key)
	if err != nil {
		return nil, err
	}
	return &Client{options: o, header: headerOf(o), log: log, transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, ForceAttemptHTTP2: true,
		MaxIdleConnsPerHost: connections, IdleConnTimeout: time.Minute,
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second}, // pings keep retries off a dead connection
	}}, nil
}

// Close closes the idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// A Request is an HTTP request. Headers from the client's options override those in Header.
type Request struct {
	Method, URL string
	Header      http.Header
	Body        []byte // must never be changed: the transport may still read it after Do has returned
	Discard     bool   // discard the body of a 2xx response
}

// An Answer is a 2xx response.
type Answer struct {
	Header http.Header
	Body   []byte
}

// Do sends a request once. For a response other than 2xx it returns a [*StatusError].
func (c *Client) Do(ctx context.Context, r Request) (Answer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.options.Timeout, fmt.Errorf("no response within request.timeout.ms (%v)", c.options.Timeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return Answer{}, withoutURL(err)
	}
	maps.Copy(req.Header, r.Header)
	maps.Copy(req.Header, c.header)
	req.Host = cmp.Or(c.header.Get("Host"), req.Host)
	answer, err := c.exchange(req, r.Discard)
	if err != nil {
		return Answer{}, fmt.Errorf("%s %s://%s: %w", r.Method, req.URL.Scheme, req.URL.Host, err)
	}
	return answer, nil
}

func (c *Client) exchange(req *http.Request, discard bool) (Answer, error) {
	client := http.Client{Transport: c.transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return Answer{}, fmt.Errorf("%w (see tls.ca)", withoutURL(err))
	} else if err != nil {
		return Answer{}, Temporary(withoutURL(err))
	}
	defer resp.Body.Close()
	if ok := resp.StatusCode/100 == 2; !ok || discard {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // only the status matters; reading lets the connection be reused
		if ok {
			return Answer{Header: resp.Header}, nil
		}
		return Answer{}, &StatusError{Code: resp.StatusCode, Header: resp.Header, text: c.excerpt(req.URL, text)}
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	switch {
	case err != nil:
		return Answer{}, Temporary(fmt.Errorf("read the response: %w", err))
	case len(body) > maxResponseBytes:
		return Answer{}, fmt.Errorf("the response is longer than %d MiB", maxResponseBytes>>20)
	}
	return Answer{resp.Header, body}, nil
}

// excerpt returns the start of an error response as one line, with any secrets that the server echoed hidden.
func (c *Client) excerpt(asked *url.URL, body []byte) string {
	inURL, _ := asked.User.Password()
	secrets := []string{asked.RequestURI(), asked.RawQuery, asked.Path, inURL, c.options.Password}
	for _, values := range c.header {
		secrets = append(secrets, values[0][strings.LastIndexByte(values[0], ' ')+1:]) // without "Bearer"
	}
	for _, values := range asked.Query() {
		secrets = append(secrets, values...)
	}
	text := string(body)
	for _, secret := range secrets {
		if len(secret) >= 8 || secret != "" && (secret == inURL || secret == c.options.Password) {
			text = strings.ReplaceAll(text, secret, "[hidden]")
		}
	}
	text = strings.Join(strings.Fields(text), " ")
	return strings.ToValidUTF8(text[:min(len(text), 500)], "")
}

// A StatusError is a response other than 2xx.
type StatusError struct {
	Code   int
	Header http.Header
	text   string
}

func (e *StatusError) Error() string {
	message := strings.TrimSpace(fmt.Sprintf("%d %s", e.Code, http.StatusText(e.Code)))
	if e.Code == http.StatusUnauthorized {
		message += " (check user and password, or token)"
	} else if to, err := url.Parse(e.Header.Get("Location")); err == nil && to.Host != "" {
		message += fmt.Sprintf(" to %s://%s (redirects are not followed: set the final URL)", to.Scheme, to.Host)
	}
	if e.text == "" {
		return message
	}
	return fmt.Sprintf("%s: %q", message, e.text)
}

// Status returns the status code of the [StatusError] in err, or 0.
func Status(err error) int {
	if e, ok := errors.AsType[*StatusError](err); ok {
		return e.Code
	}
	return 0
}

func withoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}

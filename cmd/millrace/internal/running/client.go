// SPDX-License-Identifier: Apache-2.0

// Package running implements the commands that query a running application over its HTTP API.
package running

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// Commands returns the subcommands of "millrace app" that query a running application.
func Commands(f *cli.Flags) []*cobra.Command {
	c := New(f)
	all := []*cobra.Command{newStatus(c), newTopology(c), newStores(c), newQuery(c), newExport(c), newImport(c), newTrace(c), newSnapshot(c)}
	for _, cmd := range all {
		c.Add(cmd)
	}
	return all
}

// A Client sends requests to an instance of an application.
type Client struct {
	flags       *cli.Flags
	addr, token string
	tls         clientconfig.TLS
}

// New returns a client. The flags that [Client.Add] registers configure it.
func New(f *cli.Flags) *Client { return &Client{flags: f, tls: clientconfig.TLS{Of: "http-"}} }

const (
	envHTTP   = "MILLRACE_HTTP"
	envToken  = "MILLRACE_HTTP_TOKEN"
	usualHTTP = "127.0.0.1:8092"
)

// Add registers the flags for the instance's address, token and TLS on cmd.
func (c *Client) Add(cmd *cobra.Command) {
	p := cmd.Flags()
	p.StringVar(&c.addr, "http", cmp.Or(os.Getenv(envHTTP), usualHTTP), "`host:port` of any instance, prefixed with https:// for TLS; $"+envHTTP)
	_ = cmd.RegisterFlagCompletionFunc("http", cobra.NoFileCompletions)
	c.AddAccess(cmd)
}

// AddAccess registers only the token and TLS flags on cmd.
func (c *Client) AddAccess(cmd *cobra.Command) {
	p := cmd.Flags()
	p.StringVar(&c.token, "http-token", "", "the application's token, if it has one; prefer $"+envToken)
	p.StringVar(&c.tls.CA, "http-ca", "", "`file` of CA certificates (PEM) to verify the instance with (default: the system's)")
	p.StringVar(&c.tls.Cert, "http-cert", "", "client certificate `file` (PEM), if the instance requires one")
	p.StringVar(&c.tls.Key, "http-key", "", "private key `file` (PEM) for the client certificate")
	p.BoolVar(&c.tls.Insecure, "http-insecure", false, "don't check the instance's certificate")
}

// base is the address of the instance that the flags name, with its scheme.
func (c *Client) base() string {
	at := strings.TrimSuffix(c.addr, "/")
	if !strings.Contains(at, "://") {
		at = "http://" + at
	}
	return at
}

// client returns an HTTP client with the TLS flags applied. If single is set, it keeps no connections open.
func (c *Client) client(single bool) (*http.Client, error) {
	encryption, err := c.tls.Config()
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: encryption, DisableKeepAlives: single}}, nil
}

// open sends a GET request for path. The caller closes the response body.
func (c *Client) open(ctx context.Context, path string, values url.Values) (io.ReadCloser, error) {
	return bodyOf(c.respond(ctx, path, values))
}

// respond is open for a caller that also needs the response's headers.
func (c *Client) respond(ctx context.Context, path string, values url.Values) (*http.Response, error) {
	if len(values) > 0 {
		path += "?" + values.Encode()
	}
	client, err := c.client(true)
	if err != nil {
		return nil, err
	}
	return c.send(ctx, client, c.base(), path)
}

func bodyOf(resp *http.Response, err error) (io.ReadCloser, error) {
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// OpenAt sends a GET request for path to the instance with the address addr. The caller closes the response body.
func (c *Client) OpenAt(ctx context.Context, addr, path string) (io.ReadCloser, error) {
	at := *c
	at.addr = addr
	body, err := at.open(ctx, path, nil)
	if errors.Is(err, context.DeadlineExceeded) {
		err = &unreachableError{addr, err}
	}
	return body, err
}

// request sends a GET request for a path, relative to the given base URL. The caller closes the response body.
func (c *Client) request(ctx context.Context, client *http.Client, at, path string) (io.ReadCloser, error) {
	return bodyOf(c.send(ctx, client, at, path))
}

func (c *Client) send(ctx context.Context, client *http.Client, at, path string) (*http.Response, error) {
	return c.sendAs(ctx, client, http.MethodGet, at, path, nil)
}

func (c *Client) sendAs(ctx context.Context, client *http.Client, method, at, path string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, at+path, body)
	if err != nil {
		return nil, cli.Usagef("--http %s: %v", c.addr, err)
	}
	if token := cmp.Or(c.token, os.Getenv(envToken)); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, &unreachableError{strings.TrimPrefix(at, "http://"), err}
	}
	if resp.StatusCode != http.StatusOK {
		text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
		return nil, errors.Join(responseError(resp, text), err, resp.Body.Close())
	}
	return resp, nil
}

// An unreachableError means that no application responds at addr.
type unreachableError struct {
	addr string
	err  error
}

func (e *unreachableError) Error() string {
	return fmt.Sprintf("no application answers at %s: is it running, and is --http right? (%v)", e.addr, e.err)
}

func (e *unreachableError) Unwrap() error { return e.err }

// Is matches cli.ErrUnreachable, so that the command exits with the same code as for an unreachable cluster.
func (e *unreachableError) Is(target error) bool { return target == cli.ErrUnreachable }

// A problem is an error response of the HTTP API.
type problem struct {
	Type      string `json:"type"`
	Detail    string `json:"detail"`
	Retryable bool   `json:"retryable"`
	Line      int    `json:"line"`
}

func (p *problem) Error() string { return p.Detail }

// Rejection returns the reason if err is the application's rejection of a rule.
func Rejection(err error) (reason string, ok bool) {
	if p, ok := errors.AsType[*problem](err); ok && p.Type == "urn:millrace:rejected" {
		return p.Detail, true
	}
	return "", false
}

func responseError(resp *http.Response, text []byte) error {
	var p problem
	if json.Unmarshal(text, &p) == nil && p.Detail != "" {
		return &p
	}
	return fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(text))
}

// Get requests path and decodes the JSON response into the last argument.
func (c *Client) Get(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, c.flags.Timeout)
	defer cancel()
	body, err := c.open(ctx, path, nil)
	if err != nil {
		return err
	}
	return errors.Join(json.UnmarshalRead(body, into), body.Close())
}

// Post sends a body to path, and ignores the body of a successful response.
func (c *Client) Post(ctx context.Context, path string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, c.flags.Timeout)
	defer cancel()
	client, err := c.client(true)
	if err != nil {
		return err
	}
	resp, err := c.sendAs(ctx, client, http.MethodPost, c.base(), path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// lines passes every line of a response body to a callback.
func lines(body io.Reader, each func(line []byte) error) error {
	in := bufio.NewReader(body)
	for {
		line, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := each(bytes.TrimSuffix(line, []byte("\n"))); err != nil {
			return err
		}
	}
}

// events passes the name and data of every server-sent event of a response body to a callback.
func events(body io.Reader, each func(name string, data []byte) error) error {
	name := ""
	return lines(body, func(line []byte) error {
		if rest, ok := bytes.CutPrefix(line, []byte("event: ")); ok {
			name = string(rest)
		} else if data, ok := bytes.CutPrefix(line, []byte("data: ")); ok {
			return each(name, data)
		}
		return nil
	})
}

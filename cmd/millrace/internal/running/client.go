// SPDX-License-Identifier: Apache-2.0

// Package running has the commands that ask a running application, over its HTTP API.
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

// Commands are those below "millrace app" that ask a running application.
func Commands(f *cli.Flags) []*cobra.Command {
	c := New(f)
	all := []*cobra.Command{newStatus(c), newTopology(c), newStores(c), newQuery(c), newSnapshot(c)}
	for _, cmd := range all {
		c.Add(cmd)
	}
	return all
}

// A Client asks an instance of an application.
type Client struct {
	flags       *cli.Flags
	addr, token string
	tls         clientconfig.TLS
}

// New makes a client that asks where the flags of Add say.
func New(f *cli.Flags) *Client { return &Client{flags: f, tls: clientconfig.TLS{Of: "http-"}} }

const (
	envHTTP   = "MILLRACE_HTTP"
	envToken  = "MILLRACE_HTTP_TOKEN"
	usualHTTP = "127.0.0.1:8092"
)

// Add gives cmd the flags that say where the application is.
func (c *Client) Add(cmd *cobra.Command) {
	p := cmd.Flags()
	p.StringVar(&c.addr, "http", cmp.Or(os.Getenv(envHTTP), usualHTTP), "`host:port` of any instance, prefixed with https:// for TLS; $"+envHTTP)
	_ = cmd.RegisterFlagCompletionFunc("http", cobra.NoFileCompletions)
	c.AddAccess(cmd)
}

// AddAccess gives cmd the flags of the token and of TLS.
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

// client makes connections as the flags say. It keeps none open if it is for a single request.
func (c *Client) client(single bool) (*http.Client, error) {
	encryption, err := c.tls.Config()
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: encryption, DisableKeepAlives: single}}, nil
}

// open asks for a path. The caller closes the answer.
func (c *Client) open(ctx context.Context, path string, values url.Values) (io.ReadCloser, error) {
	if len(values) > 0 {
		path += "?" + values.Encode()
	}
	client, err := c.client(true)
	if err != nil {
		return nil, err
	}
	return c.ask(ctx, client, c.base(), path)
}

// OpenAt asks the instance at addr for a path. The caller closes the answer.
func (c *Client) OpenAt(ctx context.Context, addr, path string) (io.ReadCloser, error) {
	at := *c
	at.addr = addr
	body, err := at.open(ctx, path, nil)
	if errors.Is(err, context.DeadlineExceeded) {
		err = &silentError{addr, err}
	}
	return body, err
}

// ask asks the instance at an address for a path. The caller closes the answer.
func (c *Client) ask(ctx context.Context, client *http.Client, at, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at+path, nil)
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
		return nil, &silentError{strings.TrimPrefix(at, "http://"), err}
	}
	if resp.StatusCode != http.StatusOK {
		text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
		return nil, errors.Join(refusal(resp, text), err, resp.Body.Close())
	}
	return resp.Body, nil
}

// A silentError says that no application answers.
type silentError struct {
	addr string
	err  error
}

func (e *silentError) Error() string {
	return fmt.Sprintf("no application answers at %s: is it running, and is --http right? (%v)", e.addr, e.err)
}

func (e *silentError) Unwrap() error { return e.err }

// Is has the command end with the exit code of a cluster that does not answer.
func (e *silentError) Is(target error) bool { return target == cli.ErrUnreachable }

// A problem is an answer that is none.
type problem struct {
	Type      string `json:"type"`
	Detail    string `json:"detail"`
	Retryable bool   `json:"retryable"`
}

func (p *problem) Error() string { return p.Detail }

func refusal(resp *http.Response, text []byte) error {
	var p problem
	if json.Unmarshal(text, &p) == nil && p.Detail != "" {
		return &p
	}
	return fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(text))
}

// Get reads an answer whole.
func (c *Client) Get(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, c.flags.Timeout)
	defer cancel()
	body, err := c.open(ctx, path, nil)
	if err != nil {
		return err
	}
	return errors.Join(json.UnmarshalRead(body, into), body.Close())
}

// lines calls each with the lines of an answer.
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

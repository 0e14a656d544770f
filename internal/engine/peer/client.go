// SPDX-License-Identifier: Apache-2.0

// Package peer sends HTTP requests from one instance of an application to another, and detects when the other process
// has died. query.Handler serves the requests.
package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// AppHeader carries the id of the requesting application. The receiver checks it, because an advertised loopback
// address may belong to a different application on another machine.
const AppHeader = "Millrace-Application"

// A Client sends the requests of one instance. Its methods may be called concurrently.
type Client struct {
	App   string // the id of the application
	Token string // "": none is sent
	TLS   bool
	HTTP  *http.Client
}

// Request builds a POST request for the instance at addr, with body encoded as JSON.
func (c Client) Request(ctx context.Context, addr, path string, body any) (*http.Request, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	scheme := "http://"
	if c.TLS {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, scheme+addr+path, bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", addr, err)
	}
	req.Header.Set(AppHeader, c.App)
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}
	return req, nil
}

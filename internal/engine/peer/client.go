// SPDX-License-Identifier: Apache-2.0

// Package peer sends requests from an instance of an application to another one, and tells when the process of the
// other has died. query.Handler answers them.
package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// AppHeader has the id of the application that asks: an address of the loopback interface, told to another machine, may
// be that of another application there.
const AppHeader = "Millrace-Application"

// A Client sends the requests of one instance. Its methods may be called concurrently.
type Client struct {
	App   string // the id of the application
	Token string // "": none is sent
	TLS   bool
	HTTP  *http.Client
}

// Request returns a POST of body, as JSON, to the instance at addr.
func (c Client) Request(ctx context.Context, addr, path string, body any) (*http.Request, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("write a question: %w", err)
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

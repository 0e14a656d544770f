// SPDX-License-Identifier: Apache-2.0

package running

import (
	"context"
	"io"
	"net/http"
)

// A Session sends many requests to an instance, over connections that it keeps open. It is safe for concurrent use.
type Session struct {
	client *Client
	http   *http.Client
}

// Session returns a session, which must be closed.
func (c *Client) Session() (*Session, error) {
	client, err := c.client(false)
	if err != nil {
		return nil, err
	}
	return &Session{c, client}, nil
}

// Open sends a GET request for path, which may have a query. The caller closes the response body.
func (s *Session) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	return s.client.request(ctx, s.http, s.client.base(), path)
}

// Close closes the idle connections.
func (s *Session) Close() { s.http.CloseIdleConnections() }

// BadRequest reports whether the application has rejected the parameters of a request.
func (p *problem) BadRequest() bool { return p.Type == "urn:millrace:bad-request" }

// SPDX-License-Identifier: Apache-2.0

// Package brokerproxy makes the bundled broker look like another product, by changing the advertised request versions
// and some responses. A test that uses it shows how a client handles those responses. It does not prove that the real
// product sends them.
//
// The proxy wraps the client's connections. With [Product.Wrap] it works in a testing/synctest bubble.
package brokerproxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Dial connects to a broker.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Wrap returns a dialer whose connections go through the proxy. All clients of a test should share it.
func (p Product) Wrap(dial Dial) Dial {
	shared := &proxy{Product: p}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &conn{Conn: c, proxy: shared}, nil
	}
}

// A conn is a client's connection. One goroutine at a time writes, and one reads.
type conn struct {
	net.Conn
	proxy *proxy

	requests, responses bytes.Buffer // incomplete frames
	unread              bytes.Buffer // responses for the client
	pending             sync.Map     // correlation id to exchange
}

// An exchange is a request whose response will be edited.
type exchange struct {
	response kmsg.Response // empty, with the request's version
	edit     func(kmsg.Response)
}

func (c *conn) Write(b []byte) (int, error) {
	c.requests.Write(b)
	for body := nextFrame(&c.requests); body != nil; body = nextFrame(&c.requests) {
		body, err := c.request(body)
		if err == nil {
			_, err = c.Conn.Write(frame(body))
		}
		if err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (c *conn) Read(b []byte) (int, error) {
	for c.unread.Len() == 0 {
		n, err := c.Conn.Read(b)
		c.responses.Write(b[:n])
		for body := nextFrame(&c.responses); body != nil; body = nextFrame(&c.responses) {
			body, err := c.response(body)
			if err != nil {
				return 0, err
			}
			c.unread.Write(frame(body))
		}
		if err != nil && c.unread.Len() == 0 {
			return 0, err
		}
	}
	return c.unread.Read(b)
}

// request returns the request to forward to the broker.
func (c *conn) request(body []byte) ([]byte, error) {
	r := kbin.Reader{Src: body}
	key, version, id := r.Int16(), r.Int16(), r.Int32()
	r.NullableString()
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := req.ReadFrom(r.Src); err != nil {
		return nil, fmt.Errorf("proxy: read %s: %w", kmsg.NameForKey(key), err)
	}
	edit := c.proxy.intercept(req)
	if edit == nil {
		return body, nil
	}
	c.pending.Store(id, exchange{req.ResponseKind(), edit})
	return req.AppendTo(bytes.Clone(body[:len(body)-len(r.Src)])), nil
}

// response returns the response to forward to the client.
func (c *conn) response(body []byte) ([]byte, error) {
	r := kbin.Reader{Src: body}
	found, ok := c.pending.LoadAndDelete(r.Int32())
	if !ok {
		return body, nil
	}
	e := found.(exchange)
	if e.response.IsFlexible() && e.response.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&r)
	}
	if err := e.response.ReadFrom(r.Src); err != nil {
		return nil, fmt.Errorf("proxy: read the response to %s: %w", kmsg.NameForKey(e.response.Key()), err)
	}
	e.edit(e.response)
	return e.response.AppendTo(bytes.Clone(body[:len(body)-len(r.Src)])), nil
}

// nextFrame removes the first frame from b and returns its body, or returns nil if the frame is incomplete.
func nextFrame(b *bytes.Buffer) []byte {
	if b.Len() < 4 {
		return nil
	}
	size := 4 + int(binary.BigEndian.Uint32(b.Bytes()))
	if b.Len() < size {
		return nil
	}
	return b.Next(size)[4:]
}

func frame(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

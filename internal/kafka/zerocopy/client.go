// SPDX-License-Identifier: Apache-2.0

// Package zerocopy moves record batches directly between connections and the caller's memory, bypassing the buffers of
// franz-go.
//
// franz-go allocates memory for each response, and copies each request into a buffer. This costs a third of the work of
// mirroring a cluster, and a fifth of the work of an application that only filters. To avoid it, the client is given a
// request whose body is only a ticket: a number that identifies the real request. The client connects, authenticates,
// negotiates the version and applies timeouts as usual. The wrapped connection then writes the real request in place of
// the ticket. It reads a long fetch response into a reused buffer, and hands the client an empty response.
//
// The client's hooks count only the bytes that it sees, which exclude the batches.
package zerocopy

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// A Transport sends requests through connections that it has wrapped, bypassing their client's buffers. The zero value
// is ready to use.
type Transport struct {
	tickets atomic.Uint32
	pending sync.Map // maps each ticket to its exchange
}

// Wrap wraps a connection. The client's dialer must return the result in place of raw.
func (w *Transport) Wrap(raw net.Conn) net.Conn { return newConn(raw, &w.pending) }

// A Client is a franz-go client with a Transport.
type Client struct {
	*kgo.Client
	Transport *Transport

	opts     []kgo.Opt
	watchdog *watchdog.Watchdog
}

// An exchange is the real request that a ticket stands for.
type exchange interface {
	// encode returns a copy of head, which is the request header, followed by the encoded request.
	encode(head []byte) net.Buffers
}

// Open returns a client with the given options, under a watchdog that writes to log.
func Open(log *slog.Logger, opts ...kgo.Opt) (*Client, error) {
	dial, err := watchdog.DialerOf(opts...)
	if err != nil {
		return nil, err
	}
	c := &Client{Transport: new(Transport), opts: opts}
	c.watchdog = watchdog.New(func(ctx context.Context, network, address string) (net.Conn, error) {
		raw, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return c.Transport.Wrap(raw), nil
	}, log, nil)
	return c.With()
}

// With opens another client with more options. The two share their Transport and their watchdog.
func (c *Client) With(more ...kgo.Opt) (*Client, error) {
	client, err := c.watchdog.NewClient(c.opts, more...)
	if err != nil {
		return nil, err
	}
	return &Client{client, c.Transport, c.opts, c.watchdog}, nil
}

// A ticket is the body of a request as the client sees it. No real fetch or produce request is that short.
type ticket uint32

const ticketBytes = 4

func (t ticket) appendTo(dst []byte) []byte { return binary.BigEndian.AppendUint32(dst, uint32(t)) }

// send sends a request whose body is t to a broker, without retries.
func (w *Transport) send(ctx context.Context, to *kgo.Broker, t ticket, req interface {
	kmsg.Request
	exchange
},
) (kmsg.Response, error) {
	w.pending.Store(t, req)
	defer w.pending.Delete(t)
	return to.Request(ctx, req)
}

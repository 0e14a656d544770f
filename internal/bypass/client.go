// SPDX-License-Identifier: Apache-2.0

// Package bypass moves record batches between connections and the caller's memory, past the buffers of franz-go.
//
// The client allocates memory for each answer, and copies each request into a buffer. That is a third of a mirror's
// work, and a fifth of a filter's. So the client is given a request whose body is only a ticket. It connects,
// authenticates, chooses the version and keeps the time as always. The connection then writes the real request in the
// ticket's place, reads a long answer to a fetch into memory that is used again, and hands the client an empty one.
//
// The client's hooks count the bytes that it sees, which are not those of the batches.
package bypass

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/socket"
)

// A Way carries requests past the clients whose connections it has wrapped. The zero value is ready.
type Way struct {
	tickets atomic.Uint32
	pending sync.Map // of exchanges, by ticket
}

// Wrap returns what a client's dialer returns in place of raw.
func (w *Way) Wrap(raw net.Conn) net.Conn { return newConn(socket.Quick(raw), &w.pending) }

// A Client is a client of franz-go with a Way of its own.
type Client struct {
	*kgo.Client
	Way Way
}

// An exchange is a request that a ticket stands for.
type exchange interface {
	// encode returns the request behind a copy of its header.
	encode(head []byte) net.Buffers
}

// Open returns a client with the given options. Its connections are [socket.Quiet].
func Open(opts ...kgo.Opt) (*Client, error) {
	given, err := kgo.NewClient(opts...) // it tells the dialer that the options amount to, with TLS
	if err != nil {
		return nil, err
	}
	dial := given.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	given.Close()
	c := new(Client)
	c.Client, err = kgo.NewClient(append(slices.Clip(opts), kgo.DialTLSConfig(nil),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			raw, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return newConn(socket.Quiet(raw), &c.Way.pending), nil
		}))...)
	return c, err
}

// A ticket is the body of a request as the client sees it. No real fetch or produce request is as short.
type ticket uint32

const ticketBytes = 4

func (t ticket) appendTo(dst []byte) []byte { return binary.BigEndian.AppendUint32(dst, uint32(t)) }

// send sends a request whose body is t to a broker, once.
func (w *Way) send(ctx context.Context, to *kgo.Broker, t ticket, req interface {
	kmsg.Request
	exchange
},
) (kmsg.Response, error) {
	w.pending.Store(t, req)
	defer w.pending.Delete(t)
	return to.Request(ctx, req)
}

// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/kafka/zerocopy"
)

// guard wraps the connections of all clients. It blocks writes of records and offsets while the member's lease is
// expired, that is, while the group may have given the member's partitions to another instance.
type guard struct {
	dial      watchdog.Dialer
	hold      func() bool // reports whether writes are blocked now
	transport zerocopy.Transport

	mu      sync.Mutex
	writers map[*guarded]struct{} // connections that have written records or offsets
}

// open is the dialer of the clients.
func (g *guard) open(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := g.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &guarded{Conn: g.transport.Wrap(conn), raw: conn, guard: g}, nil
}

// abort resets the connections that have written, discarding the data that has not left this machine. The client
// resends unanswered requests once writes are allowed again.
func (g *guard) abort() {
	g.mu.Lock()
	writers := g.writers
	g.writers = nil
	g.mu.Unlock()
	for c := range writers {
		raw := c.raw
		if secure, ok := raw.(interface{ NetConn() net.Conn }); ok { // closing TLS would first send a close_notify
			raw = secure.NetConn()
		}
		if tcp, ok := raw.(interface{ SetLinger(sec int) error }); ok {
			_ = tcp.SetLinger(0) // the connection is closed anyway
		}
		_ = raw.Close() // the client notices on its next use
	}
}

// guarded is a connection that checks each request immediately before it is sent. An earlier check is not enough,
// because a request may wait in the client for a connection.
type guarded struct {
	net.Conn
	raw   net.Conn // the connection as dialed
	guard *guard
	wrote bool // it is in guard.writers; only the writing goroutine uses this field
}

// Write expects one whole request per call, which is how franz-go writes.
func (c *guarded) Write(b []byte) (int, error) {
	if writes(b) {
		if c.guard.hold() {
			if requestKey(b) == kmsg.OffsetCommit {
				return 0, errCommitHeld
			}
			return 0, errHeld
		}
		if !c.wrote {
			c.wrote = true
			c.guard.mu.Lock()
			if c.guard.writers == nil {
				c.guard.writers = map[*guarded]struct{}{}
			}
			c.guard.writers[c] = struct{}{}
			c.guard.mu.Unlock()
		}
	}
	return c.Conn.Write(b)
}

// Close implements [net.Conn].
func (c *guarded) Close() error {
	c.guard.mu.Lock()
	delete(c.guard.writers, c)
	c.guard.mu.Unlock()
	return c.Conn.Close()
}

// writes reports whether a request writes records or offsets.
func writes(b []byte) bool {
	if len(b) < 6 {
		return false
	}
	switch requestKey(b) { //nolint:exhaustive // all others write nothing
	case kmsg.Produce, kmsg.OffsetCommit, kmsg.TxnOffsetCommit:
		return true
	}
	return false
}

func requestKey(b []byte) kmsg.Key { return kmsg.Key(binary.BigEndian.Uint16(b[4:])) }

// errCommitHeld is the error for a blocked offset commit. Unlike heldError, it makes franz-go give up, and the member
// retries the commit itself. franz-go does not rejoin the group while it retries a commit, and without a rejoin the
// lease might never be renewed.
var errCommitHeld = errors.New("commit held back until the group confirms the membership")

// heldError is the error for other blocked writes. It is temporary, so franz-go retries the request later.
type heldError struct{}

var errHeld = heldError{}

func (heldError) Error() string   { return "held back until the group confirms the membership" }
func (heldError) Temporary() bool { return true }

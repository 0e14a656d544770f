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

// guard has the connections of a link's clients write nothing that its member may not write.
type guard struct {
	dial watchdog.Dialer
	hold func() bool // says whether the member may not write now
	way  zerocopy.Transport

	mu      sync.Mutex
	writers map[*guarded]struct{} // connections that have written records or offsets
}

// open is the dialer of the clients.
func (g *guard) open(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := g.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &guarded{Conn: g.way.Wrap(conn), raw: conn, guard: g}, nil
}

// abort ends the connections that have written, with what of it has not left this machine. The
// client sends again what was not answered, when it may.
func (g *guard) abort() {
	g.mu.Lock()
	writers := g.writers
	g.writers = nil
	g.mu.Unlock()
	for c := range writers {
		raw := c.raw
		if secure, ok := raw.(interface{ NetConn() net.Conn }); ok { // TLS would say goodbye first
			raw = secure.NetConn()
		}
		if tcp, ok := raw.(interface{ SetLinger(sec int) error }); ok {
			_ = tcp.SetLinger(0) // it is closed all the same
		}
		_ = raw.Close() // the client sees it
	}
}

// guarded is a connection that looks at each request right before it goes: one may have waited
// in the client for a connection.
type guarded struct {
	net.Conn
	raw   net.Conn // as it was dialed
	guard *guard
	wrote bool // it is one of guard.writers; of who writes
}

// Write takes a whole request, as the client writes them.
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

// writes reports whether a request adds records or offsets.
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

// errCommitHeld ends the client's commit, and the member tries again. The client does not join its group while it
// commits, and without joining the membership may never be confirmed.
var errCommitHeld = errors.New("commit held back until the group confirms the membership")

// heldError has the client try again later.
type heldError struct{}

var errHeld = heldError{}

func (heldError) Error() string   { return "held back until the group confirms the membership" }
func (heldError) Temporary() bool { return true }

// SPDX-License-Identifier: Apache-2.0

package server

import (
	"net"

	"github.com/millrace/millrace/internal/sys/vnet"
)

// Streams is a [net.Listener] for connections from other brokers, which package mesh has already accepted and
// authenticated.
type Streams struct {
	conns  chan net.Conn
	closed chan struct{}
}

// NewStreams returns a listener that has no connection yet.
func NewStreams() *Streams {
	return &Streams{make(chan net.Conn), make(chan struct{})}
}

// Take hands nc to Accept as a connection of principal, and blocks until it is accepted. If the listener is closed,
// Take closes nc.
func (l *Streams) Take(nc net.Conn, principal string) {
	select {
	case l.conns <- As(nc, principal):
	case <-l.closed:
		_ = nc.Close()
	}
}

// Accept implements [net.Listener].
func (l *Streams) Accept() (net.Conn, error) {
	select {
	case nc := <-l.conns:
		return nc, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener]. It must be called only once.
func (l *Streams) Close() error {
	close(l.closed)
	return nil
}

// Addr implements [net.Listener].
func (l *Streams) Addr() net.Addr { return vnet.Addr("other brokers") }

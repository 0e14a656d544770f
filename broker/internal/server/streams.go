// SPDX-License-Identifier: Apache-2.0

package server

import (
	"net"

	"github.com/millrace/millrace/internal/sys/vnet"
)

// Streams is a listener whose connections were accepted and authenticated elsewhere.
type Streams struct {
	conns  chan net.Conn
	closed chan struct{}
}

// NewStreams returns a listener that has no connection yet.
func NewStreams() *Streams {
	return &Streams{make(chan net.Conn), make(chan struct{})}
}

// Take blocks until the connection of a principal is accepted. If the listener is closed, it closes the connection.
func (l *Streams) Take(nc net.Conn, principal string) {
	select {
	case l.conns <- As(nc, principal):
	case <-l.closed:
		_ = nc.Close()
	}
}

// Accept is that of [net.Listener].
func (l *Streams) Accept() (net.Conn, error) {
	select {
	case nc := <-l.conns:
		return nc, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close is that of [net.Listener]. It is called once.
func (l *Streams) Close() error {
	close(l.closed)
	return nil
}

// Addr is that of [net.Listener].
func (l *Streams) Addr() net.Addr { return vnet.Addr("other brokers") }

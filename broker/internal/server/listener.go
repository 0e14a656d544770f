// SPDX-License-Identifier: Apache-2.0

package server

import (
	"net"
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/certs"
	"github.com/millrace/millrace/broker/internal/sasl"
)

// The principals of clients that have not authenticated.
const (
	// Anonymous is a client of a listener without authentication.
	Anonymous = "User:ANONYMOUS"
	// Program is the program that embeds the broker. Authentication yields only principals of type "User", so no other
	// client can get this name.
	Program = "Program:self"
	// Peer is another broker of the cluster.
	Peer = "Broker:peer"
)

// A Listener is one endpoint of the broker. Only its counters change while it is served.
type Listener struct {
	Name     string
	Protocol string // PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
	Host     string // advertised to the clients of this listener
	Port     int32

	TLS           *certs.Store // nil: no encryption
	SASL          *sasl.Server // nil: no login
	LoginMaxBytes int          // maximum frame size before the login

	logins [len(outcomes)]atomic.Uint64
}

// As marks an in-process connection as belonging to principal, without authentication.
func As(nc net.Conn, principal string) net.Conn { return &preauthenticated{nc, principal} }

type preauthenticated struct {
	net.Conn
	principal string
}

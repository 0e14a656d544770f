// SPDX-License-Identifier: Apache-2.0

package server

import (
	"errors"
	"net"
	"net/netip"
	"sync"
)

// Limits apply to new connections, except those of the embedding program. Open connections are not affected.
type Limits struct {
	Total       int            // the maximum number of connections
	PerListener map[string]int // the maximum by listener name
	PerAddress  int
	// Addresses overrides PerAddress for single addresses. These addresses may also exceed Total and PerListener, up to
	// [Config.MaxConnections] connections in all. So an administrator can still connect to raise a limit that is too
	// low.
	Addresses map[netip.Addr]int

	SendBuffer, ReceiveBuffer int // bytes; below 1, the operating system tunes them
}

// connCounts counts the open connections.
type connCounts struct {
	mu         sync.Mutex
	total      int
	byListener map[string]int
	byAddress  map[netip.Addr]int // excludes the embedding program
}

// SetLimits replaces the limits. It must be called before the first [Server.Serve].
func (s *Server) SetLimits(l *Limits) { s.limits.Store(l) }

// Connections returns the number of open connections.
func (s *Server) Connections() int {
	s.open.mu.Lock()
	defer s.open.mu.Unlock()
	return s.open.total
}

// admit counts a new connection and sets the buffer sizes of its socket. The connection counts until [connCounts.leave]
// is called. If a limit is reached, admit closes the socket and returns false.
func (s *Server) admit(c *Conn, socket net.Conn) bool {
	l := s.limits.Load()
	if config, limit := s.open.enter(c, l, s.cfg.MaxConnections, &s.pending); config != "" {
		s.cfg.Refused.Add(1)
		c.log.Warn("connection refused: too many", "limit", limit, "config", config, "listener", c.Listener.Name)
		_ = socket.Close()
		return false
	}
	if err := l.sizeBuffers(socket); err != nil {
		c.log.Warn("setting the buffer sizes of a socket failed", "err", err)
	}
	return true
}

// enter counts a connection, or returns the limit that forbids it. At the broker's or the listener's limit, it evicts
// an unauthenticated connection if there is one. The lock of pendingLogins is taken while n.mu is held.
func (n *connCounts) enter(c *Conn, l *Limits, reserved int, pending *pendingLogins) (config string, limit int) {
	ofListener, limited := l.PerListener[c.Listener.Name]
	ofAddress, named := l.Addresses[c.Addr]
	if !named {
		ofAddress = l.PerAddress
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case c.IsProgram():
	case n.byAddress[c.Addr] >= ofAddress:
		return "max.connections.per.ip", ofAddress
	case named && n.total < reserved:
	case limited && n.byListener[c.Listener.Name] >= ofListener:
		if !pending.makeRoom(c.Listener) {
			return "max.connections of the listener", ofListener
		}
	case n.total >= l.Total && !pending.makeRoom(nil):
		return "max.connections", l.Total
	}
	n.add(c, 1)
	return "", 0
}

func (n *connCounts) leave(c *Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.add(c, -1)
}

func (n *connCounts) add(c *Conn, delta int) {
	if n.total += delta; c.IsProgram() {
		return
	}
	n.byListener[c.Listener.Name] += delta
	if n.byAddress[c.Addr] += delta; n.byAddress[c.Addr] == 0 {
		delete(n.byAddress, c.Addr)
	}
}

func (l *Limits) sizeBuffers(socket net.Conn) (err error) {
	tcp, ok := socket.(interface {
		SetReadBuffer(bytes int) error
		SetWriteBuffer(bytes int) error
	})
	if ok && l.SendBuffer > 0 {
		err = tcp.SetWriteBuffer(l.SendBuffer)
	}
	if ok && l.ReceiveBuffer > 0 {
		err = errors.Join(err, tcp.SetReadBuffer(l.ReceiveBuffer))
	}
	return err
}

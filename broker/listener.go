// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/internal/vnet"
)

// inProcessAddr is what a broker without TCP advertises. No name server
// resolves it (RFC 2606): only Broker.Dial knows the way.
const inProcessAddr = "millrace.invalid:9092"

// Addr is the address that clients are told to connect to, "host:port". A
// broker without TCP has one that only Dial knows.
func (b *Broker) Addr() string { return b.advertise }

// ListenAddr is the TCP address listened on, with the real port if the Config
// said 0; Addr if there is no TCP.
func (b *Broker) ListenAddr() string {
	if b.tcp == nil {
		return b.advertise
	}
	return b.tcp.String()
}

// Bootstrap is Addr as a list, as clients want it.
func (b *Broker) Bootstrap() []string { return []string{b.advertise} }

// Dial connects to the broker within the process. It has the shape of
// net.Dialer.DialContext and serves as kgo.Dialer; addr must be Addr. The
// connection is buffered memory: it can live in a testing/synctest bubble if the
// broker does.
//
// The client is the program itself: it does not authenticate, and no ACL or quota applies to it.
func (b *Broker) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return b.DialAs(server.Program)(ctx, network, addr)
}

// DialAs returns a [Broker.Dial] whose client is a principal such as "User:billing". It does not
// authenticate, and has the ACLs and quotas of that principal at 127.0.0.1.
func (b *Broker) DialAs(principal string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != b.advertise && addr != inProcessAddr {
			return nil, &net.OpError{Op: "dial", Net: network, Addr: vnet.Addr(addr), Err: errors.New("no broker of this process has this address")}
		}
		return b.local.DialThrough(ctx, func(nc net.Conn) net.Conn { return server.As(nc, principal) })
	}
}

// An openListener is a listener with its socket.
type openListener struct {
	*server.Listener
	socket net.Listener
}

// listen opens the TCP listener, if one is wanted, and settles the advertised
// address.
func (b *Broker) listen() error {
	b.local = vnet.Listen(inProcessAddr)
	plain := &server.Listener{Name: "PLAINTEXT", Protocol: "PLAINTEXT"}
	b.listeners = []openListener{{plain, b.local}}
	b.advertise = b.cfg.Advertise
	if b.cfg.Listen == "" {
		if b.advertise == "" {
			b.advertise = inProcessAddr
		}
	} else {
		l, err := b.cfg.ListenFunc("tcp", b.cfg.Listen)
		if err != nil {
			return fmt.Errorf("listen: %w", err)
		}
		b.listeners = append(b.listeners, openListener{plain, l})
		b.tcp = l.Addr()
		if b.advertise == "" {
			b.advertise = reachable(l.Addr().String())
			b.log.Debug("advertising the address listened on", "advertise", b.advertise)
		}
	}
	b.cfg.Advertise = b.advertise // for those who ask for the config
	var err error
	if plain.Host, plain.Port, err = splitAddr(b.advertise); err != nil {
		return fmt.Errorf("advertised address: %w", err)
	}
	return nil
}

// reachable turns the address of a listener on all interfaces into one that
// clients on this machine can connect to.
func reachable(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return addr
}

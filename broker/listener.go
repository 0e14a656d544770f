// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/millrace/millrace/broker/internal/certs"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/oauth"
	"github.com/millrace/millrace/broker/internal/sasl"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/users"
	"github.com/millrace/millrace/internal/sys/vnet"
)

// inProcessAddr is the advertised address of a broker without TCP. DNS never resolves it (RFC 2606), so only
// [Broker.Dial] reaches it.
const inProcessAddr = "millrace.invalid:9092"

// Addr returns the advertised "host:port" of the first listener: the bootstrap address for clients. A broker without
// TCP returns an address that only [Broker.Dial] can reach.
func (b *Broker) Addr() string { return b.advertise }

// Bootstrap returns Addr as a list, the form in which clients take their seed brokers.
func (b *Broker) Bootstrap() []string { return []string{b.advertise} }

// ListenAddr returns the address that the first listener is bound to, with the actual port if the Config asked for port
// 0. Without a listener it returns Addr.
func (b *Broker) ListenAddr() string {
	if len(b.cfg.Listeners) == 0 {
		return b.advertise
	}
	return b.cfg.Listeners[0].Addr
}

// An Endpoint describes an open listener.
type Endpoint struct {
	Name          string // in upper case
	Protocol      string // PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
	Addr          string // the bound address, with the actual port if the config asked for port 0
	Advertise     string
	Authenticates bool // whether clients are identified by SASL or by certificates
}

// Endpoints returns the TCP listeners in this order: [Config.Listen], the listeners given to [Config.Set], then
// [Config.Listeners].
func (b *Broker) Endpoints() []Endpoint {
	var all []Endpoint
	for _, l := range b.cfg.Listeners {
		all = append(all, Endpoint{l.Name, l.protocol(), l.Addr, l.Advertise, l.authenticates()})
	}
	return all
}

// Dial connects to the broker within the process. It has the signature of net.Dialer.DialContext, so it can be passed
// to kgo.Dialer. addr must be [Broker.Addr], or the Addr of another broker of the cluster, which Dial reaches over the
// inter-broker connection. The connection is an in-memory buffer, so it works in a testing/synctest bubble if the
// broker was opened there.
//
// The client counts as the program itself: it does not authenticate, and no ACL or quota applies to it.
func (b *Broker) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return b.DialAs(server.Program)(ctx, network, addr)
}

// DialAs returns a function like [Broker.Dial] whose clients act as a principal such as "User:billing". They do not
// authenticate. The ACLs and quotas of that principal at 127.0.0.1 apply.
func (b *Broker) DialAs(principal string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != b.advertise && addr != inProcessAddr {
			if peer, ok := b.peerAt(addr); ok {
				return b.cluster.Mesh.Stream(ctx, peer, principal)
			}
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

// listen opens the listeners and determines their advertised addresses. The goroutines that it starts run until the
// context named serving is canceled.
func (b *Broker) listen(ctx, serving context.Context) (err error) {
	b.advertise = cmp.Or(b.cfg.Advertise, inProcessAddr)
	for i := range b.cfg.Listeners {
		l := &b.cfg.Listeners[i]
		if err := b.openListener(ctx, serving, l); err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
		b.advertise = b.cfg.Listeners[0].Advertise
	}
	b.cfg.Advertise = b.advertise // for DescribeConfigs
	local := &server.Listener{Name: plaintext, Protocol: plaintext}
	if local.Host, local.Port, err = splitAddr(b.advertise); err != nil {
		return fmt.Errorf("advertised address: %w", err)
	}
	b.local = vnet.Listen(inProcessAddr)
	b.listeners = append(b.listeners, openListener{local, b.local})
	return b.prepareUsers(ctx)
}

// localListener returns the listener of in-process clients.
func (b *Broker) localListener() *server.Listener { return b.listeners[len(b.listeners)-1].Listener }

func (b *Broker) openListener(ctx, serving context.Context, l *Listener) error {
	served, err := b.secure(ctx, serving, l)
	if err != nil {
		return err
	}
	socket, err := b.cfg.ListenFunc("tcp", l.Addr)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	b.listeners = append(b.listeners, openListener{served, socket})
	b.metrics.collectors = append(b.metrics.collectors, served.Collectors()...)
	l.Addr = socket.Addr().String()
	l.Advertise = cmp.Or(l.Advertise, reachable(l.Addr, b.cfg.Cluster.Addr))
	if served.Host, served.Port, err = splitAddr(l.Advertise); err != nil {
		return fmt.Errorf("advertised address: %w", err)
	}
	b.logListener(l)
	return nil
}

// secure loads the certificates and keys of a listener. It keeps reloading them when they change, until the context
// named serving is canceled.
func (b *Broker) secure(ctx, serving context.Context, l *Listener) (_ *server.Listener, err error) {
	served, log := &server.Listener{Name: l.Name, Protocol: l.protocol()}, b.log.With("listener", l.Name)
	if l.TLS != nil {
		if served.TLS, err = certs.Open(certs.Config(*l.TLS), log); err != nil {
			return nil, err
		}
		b.wg.Go(func() { served.TLS.Run(serving) })
	}
	if l.SASL == nil {
		return served, nil
	}
	cfg := sasl.Config{Mechanisms: l.SASL.Mechanisms, Lifetimes: b.cfg.security.lifetimes(l), Passwords: l.SASL.Passwords, Image: b.meta.Image}
	if slices.Contains(cfg.Mechanisms, sasl.OAuthBearer) {
		tokens, err := oauth.Open(ctx, oauth.Config(l.SASL.OAuth), log)
		if err != nil {
			return nil, err
		}
		b.wg.Go(func() { tokens.Run(serving) })
		cfg.VerifyToken = tokens.Verify
	}
	served.SASL, served.LoginMaxBytes = sasl.NewServer(cfg), l.SASL.MaxBytes
	return served, nil
}

// logListener logs an open listener. It warns if other machines can reach the listener without authentication or
// encryption.
func (b *Broker) logListener(l *Listener) {
	log := b.log.With("listener", l.Name, "protocol", l.protocol(), "addr", l.Addr, "advertise", l.Advertise)
	switch public := isPublic(l.Addr) || isPublic(l.Advertise); {
	case public && l.anonymous():
		log.Warn("listener has a public address and no authentication: anyone who reaches it is accepted as User:ANONYMOUS")
	case public && l.TLS == nil:
		log.Warn("listener has a public address and no TLS: logins and records can be read on the network")
	case len(b.cfg.Listeners) > 1 || l.protocol() != plaintext:
		log.Info("listener is open")
	}
	if l.TLS != nil && l.TLS.ClientCA == "" && strings.EqualFold(b.cfg.security.For(l.Name, "").Text("ssl.client.auth"), "required") {
		log.Warn("listener asks for no client certificate: with SASL, ssl.client.auth needs the prefix listener.name." + strings.ToLower(l.Name) + ".")
	}
}

// isPublic reports whether other machines may reach an address.
func isPublic(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
}

// prepareUsers stores the metadata that SASL logins need, and creates [Config.FirstUsers]. It does nothing if no
// listener has SASL and FirstUsers is empty.
func (b *Broker) prepareUsers(ctx context.Context) error {
	if len(b.cfg.FirstUsers) == 0 && !slices.ContainsFunc(b.cfg.Listeners, func(l Listener) bool { return l.SASL != nil }) {
		return nil
	}
	err := b.meta.Change(ctx, func(image *meta.Image) ([]meta.Record, error) { return users.Prepare(image, b.cfg.FirstUsers) })
	if err != nil {
		return err
	}
	for name := range b.cfg.FirstUsers {
		if _, ok := b.meta.Image().Users.Get(name); !ok {
			b.log.Warn("a first user is not created, because the data directory already has users: one of them can add it with millrace users set", "user", name)
		}
	}
	for _, l := range b.cfg.Listeners {
		if l.SASL != nil && len(l.SASL.Passwords) == 0 && l.SASL.OAuth.KeysURL == "" && b.meta.Image().Users.Len() == 0 {
			b.log.Warn("nobody can log in: there is no user yet (millrace broker --admin with --admin-password-file, Config.FirstUsers)", "listener", l.Name)
		}
	}
	return nil
}

// reachable turns the address of a listener on all interfaces into an address that clients can connect to. The new host
// is taken from peer, which is this broker's inter-broker address. If peer is empty, the host is 127.0.0.1.
func reachable(addr, peer string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host, _, _ = net.SplitHostPort(peer)
		return net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port)
	}
	return addr
}

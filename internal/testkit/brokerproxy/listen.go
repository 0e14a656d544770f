// SPDX-License-Identifier: Apache-2.0

package brokerproxy

import (
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"

	"github.com/millrace/millrace/broker"
)

// Start runs the bundled broker behind the proxy on the loopback interface until the test ends, and returns its address.
// It is for clients whose dialer can't be replaced.
func (p Product) Start(t testing.TB) string {
	t.Helper()
	l := &listener{proxy: &proxy{Product: p}}
	b, err := broker.Open(context.WithoutCancel(t.Context()), broker.Config{
		Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler),
		ListenFunc: func(network, addr string) (_ net.Listener, err error) {
			l.Listener, err = net.Listen(network, addr)
			return l, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		l.copies.Wait()
	})
	return b.Addr()
}

type listener struct {
	net.Listener
	proxy  *proxy
	copies sync.WaitGroup
}

func (l *listener) Accept() (net.Conn, error) {
	client, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	proxied := &conn{Conn: near, proxy: l.proxy}
	for from, to := range map[net.Conn]net.Conn{client: proxied, proxied: client} {
		l.copies.Go(func() {
			_, _ = io.Copy(to, from) // when either side closes, close both
			_ = to.Close()
		})
	}
	return far, nil
}

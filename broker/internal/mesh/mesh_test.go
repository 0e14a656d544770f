// SPDX-License-Identifier: Apache-2.0

package mesh_test

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/broker/internal/mesh"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	secret                             = "a secret of some length"
	echo   mesh.Method[string, string] = "echo"
)

// An end is a mesh on a port of its own, which echoes calls, and tells a stream its principal.
type end struct {
	*mesh.Mesh
	addr     string
	messages chan string
	refused  chan string
}

func newEnd(t *testing.T, secret string, encrypt bool) *end {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	e := &end{addr: socket.Addr().String(), messages: make(chan string, 10), refused: make(chan string, 100)}
	e.Mesh, err = mesh.New(mesh.Config{
		Secret: secret, Encrypt: encrypt, Dial: new(net.Dialer).DialContext, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Message: func(_ context.Context, b []byte) { e.messages <- string(b) },
		Refused: func(_ context.Context, addr string) { e.refused <- addr },
	}, socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	mesh.Handle(e.Mesh, echo, func(_ context.Context, s string) (string, error) { return s, nil })
	e.AcceptStreams(func(nc net.Conn, principal string) {
		defer nc.Close()
		if _, err := nc.Read(make([]byte, 1)); err == nil {
			_, _ = io.WriteString(nc, principal)
		}
	})
	return e
}

func TestOnlyWhoHasTheSecretIsHeard(t *testing.T) {
	server := newEnd(t, secret, false)
	if got, err := mesh.Call(t.Context(), newEnd(t, secret, false).Mesh, server.addr, echo, "hello", time.Minute); got != "hello" {
		t.Errorf("with the secret: %q, %v", got, err)
	}
	if _, err := mesh.Call(t.Context(), newEnd(t, secret+"?", false).Mesh, server.addr, echo, "hello", time.Minute); !errors.Is(err, mesh.ErrSecret) {
		t.Errorf("with another: %v", err)
	}

	// These clients don't care whom they talk to.
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(nil, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	for _, shown := range [][]tls.Certificate{nil, {{Certificate: [][]byte{der}, PrivateKey: key}}} {
		nc, err := tls.Dial("tcp", server.addr, &tls.Config{InsecureSkipVerify: true, Certificates: shown})
		if err != nil {
			t.Fatal(err)
		}
		hello := `{"Version":1,"Purpose":"stream","Principal":"x","Encrypt":true}`
		_, _ = nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(hello))), hello...))
		if got, _ := io.ReadAll(nc); len(got) > 0 {
			t.Errorf("with %d certificates: %q", len(shown), got)
		}
		nc.Close()
	}
}

func TestAStreamStaysEncryptedIfOneEndAsksForIt(t *testing.T) {
	for _, asks := range [][2]bool{{false, false}, {true, false}, {false, true}} {
		nc, err := newEnd(t, secret, asks[0]).Stream(t.Context(), newEnd(t, secret, asks[1]).addr, "User:a")
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(nc, "?")
		got, _ := io.ReadAll(nc)
		if _, plain := nc.(*net.TCPConn); string(got) != "User:a" || plain == (asks[0] || asks[1]) {
			t.Errorf("%v: %q over %T", asks, got, nc)
		}
		nc.Close()
	}
}

func TestTheEndOfAProcessIsNoticedWithoutATimeout(t *testing.T) {
	from, to := newEnd(t, secret, false), newEnd(t, secret, false)
	from.Send(to.addr, []byte("one"))
	if got := <-to.messages; got != "one" {
		t.Errorf("got %q", got)
	}
	to.Close()
	for {
		select {
		case addr := <-from.refused:
			if addr != to.addr {
				t.Errorf("%s has refused, want %s", addr, to.addr)
			}
			return
		case <-time.After(100 * time.Millisecond): // the connection may have ended before the listener
			from.Send(to.addr, []byte("two"))
		}
	}
}

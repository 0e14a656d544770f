// SPDX-License-Identifier: Apache-2.0

package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
)

// Config configures a mesh. All fields are required.
type Config struct {
	Secret  string
	Encrypt bool // also encrypt the connections of [Mesh.Stream]
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	// Timeout limits a handshake, and how long a message connection may be unresponsive.
	Timeout time.Duration

	// Message is called for each received message. Refused is called if a message cannot be sent because the address
	// refuses the connection. Both may block until ctx ends.
	Message func(ctx context.Context, message []byte)
	Refused func(ctx context.Context, addr string)
	Logger  *slog.Logger
}

// A Mesh is one broker's end of all connections. It is safe for concurrent use.
type Mesh struct {
	cfg        Config
	tls        *tls.Config
	handshakes chan struct{} // semaphore for handshakes in progress

	ctx    context.Context // ends at Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	handlers map[string]handler
	streams  func(nc net.Conn, principal string) // receives the incoming streams; if nil, they are rejected
	senders  map[string]chan []byte              // by address
	idle     map[string][]net.Conn               // connections for calls, by address
	dials    map[string]chan struct{}            // by address: semaphore for calls that are getting a connection
}

// maxHandshakes limits the connections that have not yet proved that they know the secret.
const maxHandshakes = 256

// New returns a mesh that serves socket, which it owns from then on.
func New(cfg Config, socket net.Listener) (*Mesh, error) {
	secured, err := tlsConfig(cfg.Secret)
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	m := &Mesh{
		cfg: cfg, tls: secured, handshakes: make(chan struct{}, maxHandshakes),
		handlers: make(map[string]handler), senders: make(map[string]chan []byte), idle: make(map[string][]net.Conn),
		dials: make(map[string]chan struct{}),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.wg.Go(func() { m.accept(socket) })
	m.wg.Go(func() {
		<-m.ctx.Done()
		_ = socket.Close()
	})
	return m, nil
}

// Close closes all connections except streams, and waits for the mesh's goroutines.
func (m *Mesh) Close() {
	m.mu.Lock()
	m.cancel()
	for _, idle := range m.idle {
		for _, nc := range idle {
			_ = nc.Close()
		}
	}
	m.mu.Unlock()
	m.wg.Wait()
}

// The purposes of a connection.
const (
	forMessages = "messages"
	forCalls    = "calls"
	forStream   = "stream"
)

// version is the version of the inter-broker protocol.
const version = 1

// A hello is the first frame that each end sends.
type hello struct {
	Version   int
	Purpose   string `json:",omitempty"`
	Principal string `json:",omitempty"` // the principal that a stream acts as
	Encrypt   bool   `json:",omitempty"`
	Refusal   string `json:",omitempty"`
}

// secured is a TLS connection whose Close does not wait for the other end.
type secured struct{ *tls.Conn }

// Close closes the socket.
func (s secured) Close() error { return s.NetConn().Close() }

// afterHello clears the deadline and returns the connection to use after the hello frames. An unencrypted stream
// continues on the raw socket. All other connections continue with TLS.
func (s secured) afterHello(purpose string, encrypt bool) net.Conn {
	_ = s.SetDeadline(time.Time{})
	if purpose == forStream && !encrypt {
		return s.NetConn()
	}
	return s
}

func (m *Mesh) dial(ctx context.Context, addr string, h hello) (_ net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Timeout)
	defer cancel()
	nc, err := m.cfg.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	keep := context.AfterFunc(ctx, func() { _ = nc.Close() })
	s := secured{tls.Client(nc, m.tls)}
	h.Version, h.Encrypt = version, m.cfg.Encrypt
	var answer hello
	if err = writeJSON(s, h); err == nil {
		err = readJSON(s, &answer)
	}
	switch {
	case !keep():
		err = ctx.Err()
	case errors.As(err, new(tls.RecordHeaderError)):
		err = ErrSecret
	case err == nil && answer.Refusal != "":
		err = errors.New(answer.Refusal)
	}
	if err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return s.afterHello(h.Purpose, answer.Encrypt), nil
}

// Stream opens a raw connection, which the broker at addr passes to its [Mesh.AcceptStreams] function. The caller must
// write before the other end does. Otherwise the caller's TLS layer might read past the handshake and swallow data.
func (m *Mesh) Stream(ctx context.Context, addr, principal string) (net.Conn, error) {
	return m.dial(ctx, addr, hello{Purpose: forStream, Principal: principal})
}

// AcceptStreams sets the callback that receives, and then owns, each incoming stream. If it is nil, streams are
// rejected.
func (m *Mesh) AcceptStreams(take func(nc net.Conn, principal string)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.streams = take
}

func (m *Mesh) accept(socket net.Listener) {
	for m.ctx.Err() == nil {
		nc, err := socket.Accept()
		if err != nil { // for example, out of file descriptors
			machine.Pause(m.ctx, redialPause)
			continue
		}
		select {
		case m.handshakes <- struct{}{}:
			m.wg.Go(func() { m.serve(nc) })
		default:
			m.cfg.Logger.Warn("too many handshakes on the listener for brokers", "client", nc.RemoteAddr().String())
			_ = nc.Close()
		}
	}
}

func (m *Mesh) serve(nc net.Conn) {
	keep := context.AfterFunc(m.ctx, func() { _ = nc.Close() })
	defer keep()
	m.mu.Lock()
	take := m.streams
	m.mu.Unlock()
	conn, h, err := m.greet(nc, take != nil)
	<-m.handshakes
	switch {
	case err != nil:
		if !hasLeft(err) && !errors.Is(err, errNotReady) && m.ctx.Err() == nil {
			m.cfg.Logger.Warn("connection refused: this port is for brokers with the cluster's secret; clients use another port", "client", nc.RemoteAddr().String(), "err", err)
		}
	case h.Purpose == forStream:
		take(conn, h.Principal)
		return
	case h.Purpose == forMessages:
		m.receive(conn)
	case h.Purpose == forCalls:
		m.serveCalls(conn)
	}
	_ = nc.Close()
}

// hasLeft reports whether the other end has abandoned a handshake, as a follower does when its partitions change.
func hasLeft(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

var errNotReady = errors.New("the broker is starting or stopping")

// greet does the handshake of an accepted connection, and replies to its hello.
func (m *Mesh) greet(nc net.Conn, streams bool) (_ net.Conn, h hello, err error) {
	_ = nc.SetDeadline(time.Now().Add(m.cfg.Timeout))
	s := secured{tls.Server(nc, m.tls)}
	if err := readJSON(s, &h); err != nil {
		return nil, h, err
	}
	answer := hello{Version: version, Encrypt: h.Encrypt || m.cfg.Encrypt}
	if h.Version != version {
		err = fmt.Errorf("the brokers have different protocol versions, %d and %d", h.Version, version)
	} else if h.Purpose == forStream && !streams {
		err = errNotReady
	}
	if err != nil {
		answer.Refusal = err.Error()
	}
	if err = errors.Join(err, writeJSON(s, answer)); err != nil {
		return nil, h, err
	}
	return s.afterHello(h.Purpose, answer.Encrypt), h, nil
}

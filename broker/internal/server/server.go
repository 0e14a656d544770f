// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/broker/internal/memory"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Config configures a server. All fields are required.
type Config struct {
	Handler Handler
	Quotas  *quota.Manager

	IdleTimeout     time.Duration // how long a connection may stay without a request
	RequestTimeout  time.Duration // for a whole request to arrive, and for progress in sending a response
	FailureDelay    time.Duration // delay before a failed login is reported to the client
	RequestMaxBytes int
	RequestMemory   int64 // limit for all requests together; long responses get a second such budget
	MaxConnections  int   // see [Limits.Addresses]

	Accepted, Refused *atomic.Uint64 // connection counters
	Logger            *slog.Logger
}

// A Handler appends the response to one request to out, or nothing if there is none. frame is the request
// without its length, valid until the handler returns. ctx ends when the client disconnects or the server stops.
// An error closes the connection.
type Handler func(ctx context.Context, c *Conn, frame []byte, out *Answer) error

// A Server reads requests from connections, and sends the responses of its handler.
type Server struct {
	cfg      Config
	requests *memory.Requests
	frames   *memory.Frames
	answers  *memory.Bound // memory of long responses, until they are sent
	pending  pendingLogins
	limits   atomic.Pointer[Limits]
	open     connCounts
	wg       sync.WaitGroup
	conns    sync.Map // the set of open connections
}

// New returns a server without listeners: see [Server.Serve].
func New(cfg Config) *Server {
	return &Server{
		cfg:      cfg,
		requests: memory.NewRequests(cfg.RequestMemory),
		frames:   memory.NewFrames(cfg.RequestMemory),
		answers:  memory.NewBound(cfg.RequestMemory),
		open:     connCounts{byListener: make(map[string]int), byAddress: make(map[netip.Addr]int)},
	}
}

// Respond returns the whole response to one frame, as if a client at the other end of nc had sent it. It exists for
// tests: a response to a real client is never assembled in memory.
func (s *Server) Respond(ctx context.Context, l *Listener, nc net.Conn, frame []byte) ([]byte, error) {
	a := Answer{charge: s.answers.Charge()}
	defer a.release()
	if err := s.cfg.Handler(ctx, newConn(s, l, nc), frame, &a); err != nil {
		return nil, err
	}
	var all []byte
	at := 0
	for i := range a.pieces {
		p := &a.pieces[i]
		all = append(all, a.Buf[at:p.at]...)
		at = p.at
		b := make([]byte, p.slice.Len())
		if _, err := p.slice.ReadAt(b, 0); err != nil {
			return nil, err
		}
		all = append(all, b...)
	}
	return append(all, a.Buf[at:]...), nil
}

// ResetAll resets all connections that are open, and does not wait for their requests.
func (s *Server) ResetAll() {
	for c := range s.conns.Range {
		c.(*Conn).Reset()
	}
}

// Wait blocks until all connections have ended.
func (s *Server) Wait() { s.wg.Wait() }

// RequestMemory returns the bytes that requests hold.
func (s *Server) RequestMemory() int64 { return s.requests.InUse() }

// AnswerMemory returns the bytes that long responses hold.
func (s *Server) AnswerMemory() int64 { return s.answers.InUse() }

// FrameBuffers returns the bytes of the buffers for long frames, and how many of them are unused.
func (s *Server) FrameBuffers() (used, free int) { return s.frames.InUse() }

var acceptBackoff = backoff.Exponential{First: 5 * time.Millisecond, Max: time.Second}

// Serve serves the connections of a listener until ctx ends. The caller must then close socket.
func (s *Server) Serve(ctx context.Context, l *Listener, socket net.Listener) {
	for failures := 0; ; {
		nc, err := socket.Accept()
		if ctx.Err() != nil {
			if err == nil {
				_ = nc.Close()
			}
			return
		}
		if err != nil { // may be temporary, such as running out of file descriptors
			s.cfg.Logger.Error("accept", "addr", socket.Addr().String(), "err", err)
			failures++
			_ = acceptBackoff.Wait(ctx, failures) // the next round sees the end of ctx
			continue
		}
		failures = 0
		c := newConn(s, l, nc)
		delay, ok := c.withinRate(ctx)
		if !ok {
			continue
		}
		if !s.admit(c, nc) {
			continue
		}
		s.cfg.Accepted.Add(1)
		s.wg.Go(func() {
			defer s.open.leave(c)
			s.conns.Store(c, nil)
			defer s.conns.Delete(c)
			sleep(ctx, delay)
			c.run(ctx)
		})
	}
}

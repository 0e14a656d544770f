// SPDX-License-Identifier: Apache-2.0

package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/millrace/millrace/broker/internal/memory"
	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/broker/internal/sasl"
)

// A Conn is the connection of one client. Its goroutine reads requests and answers them in order, one at a time, as
// Kafka does: a fetch that waits for data delays the requests behind it on this connection only. Beside a request
// that takes time, a [lookahead] reads the next frame. It cancels the request if the client disconnects.
type Conn struct {
	Listener  *Listener
	Principal string        // "User:NAME", [Anonymous] or [Program]
	Addr      netip.Addr    // of the client; 127.0.0.1 within the process
	Host      string        // of the client, as groups show it: "/127.0.0.1"
	SASL      *sasl.Session // nil on a listener without SASL

	Software, SoftwareVersion string // as the client has told them

	Timing metrics.Timing // of the request that is being answered
	State  any            // the handler's own, kept from one request to the next

	s       *Server
	socket  net.Conn // below TLS; never changes
	nc      net.Conn
	quota   quota.Conn
	log     *slog.Logger
	in      *bufio.Reader // of nc, after the login
	ahead   *lookahead    // after the login
	gone    chan struct{}
	sending *memory.Charge // of the answer that is being sent, nil: none

	loggedIn bool
	answered int // requests since the login
}

// A frame is read in chunks of a length between these, and its memory is charged chunk by chunk. A chunk is no
// longer than what has arrived before it: a frame that claims 100 MiB and sends nothing costs 16 KiB.
const (
	firstChunk   = 16 << 10
	longestChunk = 128 << 10
)

// shortFrame is the length up to which one system call reads a frame together with its head.
const shortFrame = 4 << 10

// writeChunk is how much of an answer must be sent within RequestTimeout.
const writeChunk = 256 << 10

var longAgo = time.Unix(1, 0)

// farewell is how long the last answer may take once the server stops.
const farewell = time.Second

// head is the length of a frame.
type head [4]byte

func (h head) size(most int) (int, error) {
	switch size := int(int32(binary.BigEndian.Uint32(h[:]))); {
	case size >= 0 && size <= most:
		return size, nil
	case h[0] == 0x16 && h[1] == 3: // a record of the TLS handshake
		return 0, fmt.Errorf("%w: the client speaks TLS, and the listener does not", errFrameSize)
	case slices.Contains(httpHeads, string(h[:])):
		return 0, fmt.Errorf("%w: the client speaks HTTP, and the listener speaks the Kafka protocol", errFrameSize)
	default:
		return 0, fmt.Errorf("%w: %d bytes, at most %d are allowed", errFrameSize, size, most)
	}
}

// httpHeads are the first bytes of HTTP's methods, and of the preface of HTTP/2.
var httpHeads = []string{"GET ", "HEAD", "POST", "PUT ", "DELE", "CONN", "OPTI", "TRAC", "PATC", "PRI "}

// errFrameSize closes the connection, because the start of the next frame is unknown.
var errFrameSize = errors.New("frame length is out of range")

func newConn(s *Server, l *Listener, nc net.Conn) *Conn {
	host, _, err := net.SplitHostPort(nc.RemoteAddr().String())
	if err != nil {
		host = nc.RemoteAddr().String()
	}
	addr, _ := netip.ParseAddr(host)
	principal := Anonymous
	if v, ok := nc.(*vouched); ok {
		nc, principal, addr = v.Conn, v.principal, netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return &Conn{
		s: s, socket: nc, nc: nc, Listener: l, Principal: principal, Addr: addr.Unmap().WithZone(""), Host: "/" + host,
		log:  s.cfg.Logger.With("client", nc.RemoteAddr().String()),
		gone: make(chan struct{}),
	}
}

// Port returns the client's port, or "" if it has none.
func (c *Conn) Port() string {
	_, port, _ := net.SplitHostPort(c.nc.RemoteAddr().String())
	return port
}

// IsProgram reports whether the client is the program that has opened the broker, or another broker. ACLs, quotas and
// the limits of connections do not apply to it.
func (c *Conn) IsProgram() bool { return c.Principal == Program || c.Principal == Peer }

// Gone returns a channel that is closed when the connection has ended, after its last request was handled.
func (c *Conn) Gone() <-chan struct{} { return c.gone }

// Reset ends the connection as a broken one, after which clients try again. franz-go takes the orderly end of a new
// connection for a lack of TLS or SASL, and gives up.
func (c *Conn) Reset() {
	if tcp, ok := c.socket.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.socket.Close()
}

// run serves the connection until the client leaves, breaks the protocol, or
// ctx ends. It closes the connection.
func (c *Conn) run(ctx context.Context) {
	defer c.close()
	defer func(serving context.Context) {
		if serving.Err() != nil && c.answered < 2 { // ApiVersions and one more
			c.Reset()
		}
	}(ctx)
	if !c.login(ctx) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	c.in = bufio.NewReaderSize(c.nc, shortFrame)
	c.ahead = newLookahead(func() (frame, error) { return c.readOrCancel(ctx, cancel) }, c.s.untilLook)
	freed := make(chan struct{})
	context.AfterFunc(ctx, func() { // frees the reader at once, the writer soon
		defer close(freed)
		_ = c.nc.SetReadDeadline(longAgo)
		_ = c.nc.SetWriteDeadline(time.Now().Add(farewell))
	})
	c.endedBecause(c.answerFrames(ctx))
	close(c.gone)
	cancel()
	c.ahead.end()
	<-freed
}

// endedBecause logs why a connection has ended: as a warning if the client broke the protocol.
func (c *Conn) endedBecause(err error) {
	switch {
	case err == nil, hasLeft(err), errors.Is(err, context.Canceled), errors.Is(err, errRefused):
		c.log.Debug("connection ended", "err", err)
	case errors.Is(err, errIdle):
		c.log.Debug("idle connection closed")
	default:
		c.log.Warn("connection closed", "err", err)
	}
}

var errIdle = errors.New("idle")

// hasLeft reports whether an error only says that the connection is closed.
func hasLeft(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// readFrame reads one frame. The buffer grows with what arrives.
func (c *Conn) readFrame(ctx context.Context) (frame, error) {
	var head head
	if err := c.deadline(ctx, c.s.cfg.IdleTimeout); err != nil {
		return frame{}, err
	}
	if n, err := io.ReadFull(c.in, head[:]); err != nil {
		if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) {
			return frame{}, errIdle
		}
		return frame{}, fmt.Errorf("read frame length: %w", err)
	}
	size, err := head.size(c.s.cfg.RequestMaxBytes)
	if err != nil {
		return frame{}, err
	}
	return c.readAdmitted(ctx, size)
}

// readRest reads a frame of size bytes whose start was read already.
func (c *Conn) readRest(ctx context.Context, start []byte, size int) (frame, error) {
	f := frame{pooled: memory.GetBuffer(size), buffers: c.s.frames, charge: c.s.requests.Charge(), arrived: time.Now()}
	f.buf = append((*f.pooled)[:0], start...)
	if err := c.readBody(ctx, &f, size); err != nil {
		f.done()
		return frame{}, fmt.Errorf("read frame of %d bytes: %w", size, err)
	}
	f.whole()
	return f, nil
}

// readBody reads size bytes within RequestTimeout. The time in which it waits for memory does not count.
func (c *Conn) readBody(ctx context.Context, f *frame, size int) error {
	if len(f.buf) > 0 {
		if err := f.charge.Add(ctx, 0, len(f.buf)); err != nil {
			return err
		}
	}
	left := c.s.cfg.RequestTimeout
	for len(f.buf) < size {
		n := min(size-len(f.buf), max(firstChunk, min(len(f.buf), longestChunk)))
		if err := f.charge.Add(ctx, len(f.buf), n); err != nil {
			return err
		}
		start := time.Now()
		if err := c.readChunk(ctx, f, n, size, left); err != nil {
			return err
		}
		left -= time.Since(start)
	}
	return nil
}

// readChunk reads n bytes of a frame of size within the time that is left, or if others wait for
// memory within memory.HurryUp.
func (c *Conn) readChunk(ctx context.Context, f *frame, n, size int, left time.Duration) error {
	if c.in.Buffered() < n {
		if err := c.deadline(ctx, left); err != nil {
			return err
		}
		hurry := func() { _ = c.deadline(ctx, min(left, memory.HurryUp)) }
		if f.charge.Waits(hurry) {
			hurry()
		}
		defer f.charge.Came()
	}
	at := len(f.buf)
	f.grow(n, size)
	f.buf = f.buf[:at+n]
	m, err := io.ReadFull(c.in, f.buf[at:])
	f.buf = f.buf[:at+m]
	return err
}

// deadline sets the deadline of reads to d from now, or to the past once ctx has ended.
func (c *Conn) deadline(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(d))
	if ctx.Err() != nil { // perhaps just before: then the deadline of run was overwritten
		_ = c.nc.SetReadDeadline(longAgo)
	}
	return ctx.Err()
}

func (c *Conn) answerFrames(ctx context.Context) error {
	for {
		f, err := c.ahead.take()
		if err != nil {
			return nil //nolint:nilerr // the read has logged it
		}
		c.ahead.beside(f.buf)
		c.Timing.Arrive(f.arrived, len(head{})+len(f.buf))
		a := Answer{charge: c.s.answers.Charge()}
		err = c.answer(ctx, f.buf, &a)
		f.done()
		c.answered++
		if err := c.finish(ctx, &a, err); err != nil {
			return err
		}
	}
}

// finish sends and releases the answer of a handler that has returned err. An error ends the connection.
func (c *Conn) finish(ctx context.Context, a *Answer, err error) error {
	size := a.size()
	if err == nil && size > 0 {
		err = c.send(ctx, a)
	}
	c.Timing.Finish(size)
	a.release()
	switch {
	case err != nil:
		return err
	case c.SASL.Over():
		return errRefused
	default:
		return ctx.Err()
	}
}

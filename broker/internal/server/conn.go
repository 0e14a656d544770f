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

// A Conn is the connection of one client. Its goroutine reads and handles requests in order, one at a time, as Kafka
// does: a fetch that waits for data delays only the later requests on this connection. During a slow request, a
// [lookahead] reads the next frame and cancels the request if the client disconnects.
type Conn struct {
	Listener  *Listener
	Principal string        // "User:NAME", [Anonymous] or [Program]
	Addr      netip.Addr    // the client's address; 127.0.0.1 within the process
	Host      string        // the client's address as group descriptions show it: "/127.0.0.1"
	SASL      *sasl.Session // nil on a listener without SASL

	Software, SoftwareVersion string // as reported by the client

	Timing metrics.Timing // of the current request
	State  any            // owned by the handler, and kept between requests

	s       *Server
	socket  net.Conn // the raw connection, below any TLS; never changes
	nc      net.Conn
	quota   quota.Conn
	log     *slog.Logger
	in      *bufio.Reader // reads nc; set after the login
	ahead   *lookahead    // set after the login
	gone    chan struct{}
	sending *memory.Charge // charge of the response being sent, or nil

	loggedIn bool
	answered int // the number of requests since the login
}

// A frame (a length-prefixed request) is read in chunks, and its memory is charged chunk by chunk. The first chunk has
// up to firstChunk bytes. Each later chunk is no longer than the data received before it, up to longestChunk. So a
// frame that announces 100 MiB and sends nothing costs 16 KiB.
const (
	firstChunk   = 16 << 10
	longestChunk = 128 << 10
)

// shortFrame is the length up to which one system call reads a frame together with its length prefix.
const shortFrame = 4 << 10

// writeChunk is the number of bytes of a response that must be sent within each RequestTimeout.
const writeChunk = 256 << 10

var longAgo = time.Unix(1, 0)

// shutdownGrace is how long the last response may take once the server stops.
const shutdownGrace = time.Second

// head is the length prefix of a frame.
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
	if v, ok := nc.(*preauthenticated); ok {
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

// Reset closes the connection with a TCP reset, after which clients retry. franz-go interprets a graceful close of a
// new connection as missing TLS or SASL, and gives up.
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
		if serving.Err() != nil && c.answered < 2 { // the connection is still new: see [Conn.Reset]
			c.Reset()
		}
	}(ctx)
	if !c.login(ctx) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	c.in = bufio.NewReaderSize(c.nc, shortFrame)
	c.ahead = newLookahead(func() (frame, error) { return c.readOrCancel(ctx, cancel) }, c.s.untilCheck)
	freed := make(chan struct{})
	context.AfterFunc(ctx, func() { // unblocks the reader at once, and the writer after shutdownGrace
		defer close(freed)
		_ = c.nc.SetReadDeadline(longAgo)
		_ = c.nc.SetWriteDeadline(time.Now().Add(shutdownGrace))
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
	case err == nil, isDisconnect(err), errors.Is(err, context.Canceled), errors.Is(err, errLoginFailed):
		c.log.Debug("connection ended", "err", err)
	case errors.Is(err, errIdle):
		c.log.Debug("idle connection closed")
	default:
		c.log.Warn("connection closed", "err", err)
	}
}

var errIdle = errors.New("idle")

// isDisconnect reports whether err only means that the connection is closed.
func isDisconnect(err error) bool {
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

// readRest reads the remainder of a frame. size is the frame's length, and start holds the bytes that were already
// read.
func (c *Conn) readRest(ctx context.Context, start []byte, size int) (frame, error) {
	f := frame{pooled: memory.GetBuffer(size), buffers: c.s.frames, charge: c.s.requests.Charge(), arrived: time.Now()}
	f.buf = append((*f.pooled)[:0], start...)
	if err := c.readBody(ctx, &f, size); err != nil {
		f.done()
		return frame{}, fmt.Errorf("read frame of %d bytes: %w", size, err)
	}
	f.markArrived()
	return f, nil
}

// readBody reads a frame of the given size within RequestTimeout, not counting time spent waiting for memory.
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

// readChunk reads n more bytes of a frame whose total length is size. The argument left is the time that the read may
// take. It is cut to memory.HurryUp if other connections are waiting for memory.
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
	// If ctx has ended just now, the line above may have overwritten the shutdown deadline that [Conn.run] sets.
	if ctx.Err() != nil {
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
		c.ahead.allow(f.buf)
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

// finish sends and releases the response of a handler that returned err. An error ends the connection.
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
		return errLoginFailed
	default:
		return ctx.Err()
	}
}

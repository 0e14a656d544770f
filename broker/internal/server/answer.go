// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/memory"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/socket"
)

// An Answer is a length-prefixed response. It consists of bytes in memory and of log slices (pieces) that stay on disk
// until they are sent, so a long response to a slow client takes little memory.
type Answer struct {
	Buf     []byte
	pooled  *answerBuffer // the pooled memory of Buf and pieces; nil until first needed
	pieces  []piece       // in order
	outside int           // total bytes of pieces
	inline  int           // bytes of log slices that were copied into Buf
	charge  memory.Charge // the response memory that Buf uses, if it is longer than inlineBytes
}

// A piece is a log slice that is sent before Buf[at].
type piece struct {
	at    int
	slice seglog.Slice
}

// An answerBuffer is the reusable memory of an Answer. Requests use a separate pool. Otherwise a small request could
// tie up a buffer that a large response has grown.
type answerBuffer struct {
	buf    []byte
	pieces []piece
}

var answerBuffers = sync.Pool{New: func() any { return &answerBuffer{buf: make([]byte, 0, 16<<10)} }}

// maxPooledBytes is the capacity of the largest buffer that is pooled. The pooled list of pieces needs no limit of its
// own, because each piece has a header in the buffer.
const maxPooledBytes = 1 << 20

// A pieceResponse is a response that contains log slices and appends itself to an Answer.
type pieceResponse interface {
	AppendPieces(a *Answer)
}

// inlineBytes is how many bytes of log slices an Answer copies into memory. For short slices, copying is cheaper than
// sending from the file.
const inlineBytes = 64 << 10

// TakeSlice appends a slice of a log. From then on the answer owns it, unless there is an error.
func (a *Answer) TakeSlice(s *seglog.Slice) error {
	n := s.Len()
	if n == 0 {
		return nil
	}
	if a.inline+n > inlineBytes {
		a.pieces = append(a.pieces, piece{len(a.Buf), *s})
		a.outside += n
		*s = seglog.Slice{}
		return nil
	}
	at := len(a.Buf)
	a.Buf = slices.Grow(a.Buf, n)[:at+n]
	if _, err := s.ReadAt(a.Buf[at:], 0); err != nil {
		return err
	}
	a.inline += n
	s.Release()
	return nil
}

// Reserve blocks until memory is available for a response of n bytes. Short responses need no reservation. Call it
// before building the response, because waiting afterwards would save no memory.
func (a *Answer) Reserve(ctx context.Context, n int64) error {
	if n <= inlineBytes {
		return nil
	}
	return a.charge.Add(ctx, n)
}

// size is the number of bytes to send.
func (a *Answer) size() int { return len(a.Buf) + a.outside }

// Settle replaces the reservation of [Answer.Reserve] with the actual length of Buf. It also updates the given counter,
// which tracks the longest length so far.
func (a *Answer) Settle(longest *atomic.Int64) {
	n := int64(len(a.Buf))
	for old := longest.Load(); n > old && !longest.CompareAndSwap(old, n); old = longest.Load() {
	}
	if n <= inlineBytes {
		n = 0
	}
	a.charge.Set(n)
}

// release releases the pieces, the buffer and the memory.
func (a *Answer) release() {
	a.charge.Release()
	for i := range a.pieces {
		a.pieces[i].slice.Release()
	}
	if a.pooled != nil && cap(a.Buf) <= maxPooledBytes {
		*a.pooled = answerBuffer{a.Buf[:0], a.pieces[:0]}
		answerBuffers.Put(a.pooled)
	}
	a.pooled, a.Buf, a.pieces, a.outside, a.inline = nil, nil, nil, 0, 0
}

// AppendResponse appends a response with its length and header. The header of an ApiVersions response never
// has tagged fields, because the client may not know them yet.
func (a *Answer) AppendResponse(correlationID int32, resp kmsg.Response) error {
	if a.Buf == nil { // allocated only now, because a request may wait for a long time
		a.pooled = answerBuffers.Get().(*answerBuffer)
		a.Buf, a.pieces = a.pooled.buf, a.pooled.pieces
	}
	at := a.size()
	start := len(a.Buf)
	a.Buf = append(a.Buf, 0, 0, 0, 0)
	a.Buf = binary.BigEndian.AppendUint32(a.Buf, uint32(correlationID))
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		a.Buf = append(a.Buf, 0)
	}
	if r, ok := resp.(pieceResponse); ok {
		r.AppendPieces(a)
	} else if encoded := resp.AppendTo(a.Buf); encoded != nil {
		a.Buf = encoded
	} else {
		a.Buf = a.Buf[:start]
		return fmt.Errorf("the response to %s has a field that is too long for the protocol", kmsg.NameForKey(resp.Key()))
	}
	binary.BigEndian.PutUint32(a.Buf[start:], uint32(a.size()-at-4))
	return nil
}

// send writes a response. It fails if the client makes no progress for RequestTimeout.
func (c *Conn) send(ctx context.Context, a *Answer) error {
	c.sending = &a.charge
	defer func() { c.sending = nil }()
	if len(a.pieces) > 0 || c.Listener.TLS != nil && len(a.Buf) > socket.TLSRecord {
		socket.Cork(c.nc)
		defer socket.Uncork(c.nc)
	}
	if len(a.pieces) == 0 {
		return c.write(ctx, a.Buf)
	}
	WakePoller() // sending the pieces may block on the disk
	w := &pieceWriter{c: c, chunk: chunks.Get().(*[]byte)}
	defer chunks.Put(w.chunk)
	w.n = 0
	at := 0
	for i := range a.pieces {
		p := &a.pieces[i]
		if err := w.bytes(ctx, a.Buf[at:p.at]); err != nil {
			return err
		}
		at = p.at
		if err := w.slice(ctx, &p.slice); err != nil {
			return err
		}
		p.slice.Release() // release each slice as soon as it is sent
	}
	if err := w.bytes(ctx, a.Buf[at:]); err != nil {
		return err
	}
	return w.flush(ctx)
}

// chunks pools the buffers for pieces that are copied, and not sent straight from their file.
var chunks = sync.Pool{New: func() any { b := make([]byte, 64<<10); return &b }}

// sendfileBytes is the length from which sendfile is cheaper than a copy.
const sendfileBytes = 32 << 10

// A pieceWriter sends bytes and pieces. It collects short ones and sends them together.
type pieceWriter struct {
	c     *Conn
	chunk *[]byte
	n     int // bytes in chunk that were not sent yet
}

func (w *pieceWriter) flush(ctx context.Context) error {
	n := w.n
	w.n = 0
	return w.c.write(ctx, (*w.chunk)[:n])
}

// free returns the unused part of the chunk, flushing first if the chunk is full.
func (w *pieceWriter) free(ctx context.Context) ([]byte, error) {
	if w.n == len(*w.chunk) {
		if err := w.flush(ctx); err != nil {
			return nil, err
		}
	}
	return (*w.chunk)[w.n:], nil
}

func (w *pieceWriter) bytes(ctx context.Context, b []byte) error {
	for len(b) > 0 {
		room, err := w.free(ctx)
		if err != nil {
			return err
		}
		n := copy(room, b)
		w.n += n
		b = b[n:]
	}
	return nil
}

func (w *pieceWriter) slice(ctx context.Context, s *seglog.Slice) error {
	if tcp, ok := w.c.nc.(*net.TCPConn); ok && s.Len() >= sendfileBytes {
		if f, from := s.File(); f != nil && canSendFile {
			if err := w.flush(ctx); err != nil {
				return err
			}
			return w.c.inChunks(ctx, s.Len(), func(at, least int) (int, error) {
				n, err := sendFile(tcp, f, from+int64(at), least, s.Len()-at)
				if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.EIO) {
					s.Check()
				}
				return n, err
			})
		}
	}
	for at := 0; at < s.Len(); {
		room, err := w.free(ctx)
		if err != nil {
			return err
		}
		n := min(len(room), s.Len()-at)
		if _, err := s.ReadAt(room[:n], int64(at)); err != nil {
			return fmt.Errorf("read response: %w", err)
		}
		w.n += n
		at += n
	}
	return nil
}

// write sends bytes.
func (c *Conn) write(ctx context.Context, b []byte) error {
	return c.inChunks(ctx, len(b), func(at, least int) (int, error) { return c.nc.Write(b[at : at+least]) })
}

// A sender sends part of a response. Its arguments are the position to start from and the minimum number of bytes to
// send. It returns the number of bytes sent.
type sender func(at, least int) (int, error)

// inChunks calls the function send until n bytes are sent. Each chunk of writeChunk bytes must be sent within
// RequestTimeout.
func (c *Conn) inChunks(ctx context.Context, n int, send sender) error {
	for at := 0; at < n; {
		m, err := c.chunk(ctx, at, min(n-at, writeChunk), send)
		if err != nil {
			return fmt.Errorf("write response: %w", err)
		}
		at += m
	}
	return nil
}

// chunk sends one chunk. If the response holds memory that other connections are waiting for, the chunk must be sent
// within memory.HurryUp.
func (c *Conn) chunk(ctx context.Context, at, n int, send sender) (int, error) {
	c.writeWithin(ctx, c.s.cfg.RequestTimeout)
	if c.sending != nil && c.sending.Bytes() > 0 {
		hurry := func() { c.writeWithin(ctx, min(c.s.cfg.RequestTimeout, memory.HurryUp)) }
		if c.sending.Waits(hurry) {
			hurry()
		}
		defer c.sending.Came()
	}
	return send(at, n)
}

// writeWithin sets the write deadline to d from now, or to shutdownGrace from now once ctx has ended.
func (c *Conn) writeWithin(ctx context.Context, d time.Duration) {
	if ctx.Err() == nil {
		_ = c.nc.SetWriteDeadline(time.Now().Add(d))
	}
	// If ctx has ended just now, the line above may have overwritten the shutdown deadline that [Conn.run] sets.
	if ctx.Err() != nil {
		_ = c.nc.SetWriteDeadline(time.Now().Add(shutdownGrace))
	}
}

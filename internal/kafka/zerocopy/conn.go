// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sys/socket"
)

// A fetch response in this size range is read directly into the caller's buffer. The franz-go client reads all other
// responses itself, and applies its own size limit.
const minResponse, maxResponse = 32 << 10, 16 << 20

// Offsets in a request frame, which begins with its length.
const keyAt, correlationAt, clientIDAt = 4, 8, 12

// A conn is a franz-go client's connection. The client writes placeholder requests whose body is only a number, called
// a ticket, and the conn sends the real request instead. One goroutine may read while another writes.
type conn struct {
	net.Conn
	pending *sync.Map // Transport.pending
	fetches sync.Map  // the fetches in flight, by correlation id

	in    *bufio.Reader
	left  int64  // remaining bytes of the current frame, which are passed through to the client
	empty []byte // unread bytes of the empty response that the client gets in place of a response read directly
}

func newConn(c net.Conn, pending *sync.Map) *conn {
	return &conn{Conn: c, pending: pending, in: bufio.NewReader(c)}
}

// errGivenUp is returned by Write if the ticket's request was canceled. The client then closes the connection.
var errGivenUp = errors.New("the request was canceled")

// Write expects one whole request per call, which is how the client writes them.
func (c *conn) Write(frame []byte) (int, error) {
	if !hasTicket(frame) {
		return c.Conn.Write(frame)
	}
	head := frame[:len(frame)-ticketBytes]
	req, ok := c.pending.Load(ticket(binary.BigEndian.Uint32(frame[len(head):])))
	if !ok {
		return 0, errGivenUp
	}
	pieces := req.(exchange).encode(head)
	length := -keyAt
	for _, piece := range pieces {
		length += len(piece)
	}
	binary.BigEndian.PutUint32(pieces[0], uint32(length))
	if f, ok := req.(*fetch); ok {
		c.fetches.Store(binary.BigEndian.Uint32(frame[correlationAt:]), f)
	}
	if n, err := socket.WriteAll(c.Conn, pieces); err != nil {
		return int(min(n, int64(len(frame)-1))), err
	}
	return len(frame), nil
}

func hasTicket(frame []byte) bool {
	if len(frame) < clientIDAt+2 {
		return false
	}
	key := kmsg.Key(binary.BigEndian.Uint16(frame[keyAt:]))
	rest := len(frame) - clientIDAt - 2 - max(int(int16(binary.BigEndian.Uint16(frame[clientIDAt:]))), 0)
	return (key == kmsg.Produce || key == kmsg.Fetch) && (rest == ticketBytes || rest == ticketBytes+1) // +1 for the header's empty tag list
}

func (c *conn) Read(b []byte) (int, error) {
	if c.left == 0 && len(c.empty) == 0 {
		if err := c.nextFrame(); err != nil {
			return 0, err
		}
	}
	if len(c.empty) > 0 {
		n := copy(b, c.empty)
		c.empty = c.empty[n:]
		return n, nil
	}
	n, err := c.in.Read(b[:min(int64(len(b)), c.left)])
	c.left -= int64(n)
	return n, err
}

// nextFrame waits for the next response. If it is a long fetch response, nextFrame reads it into the fetch's buffer.
func (c *conn) nextFrame() error {
	head, err := c.in.Peek(8) // the length and the correlation id
	if err != nil {
		if c.left = int64(len(head)); c.left > 0 { // the client may detect a wrong protocol from the partial header
			return nil
		}
		return err
	}
	length, id := int64(binary.BigEndian.Uint32(head)), binary.BigEndian.Uint32(head[4:])
	f, asked := c.fetches.LoadAndDelete(id)
	if !asked || length < minResponse || length > maxResponse {
		c.left = 4 + length
		return nil
	}
	_, _ = c.in.Discard(len(head)) // they are buffered
	if _, err := io.ReadFull(c.in, f.(*fetch).response.allocate(int(length)-4)); err != nil {
		return err
	}
	c.empty = append(binary.BigEndian.AppendUint32([]byte{0, 0, 0, 5}, id), 0) // a header with an empty tag list
	return nil
}

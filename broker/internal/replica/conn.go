// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// readChunk is the number of bytes of a response that must arrive within each timeout period.
const readChunk = 1 << 20

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("millrace-follower"))

// A conn is a follower's connection to a leader. It has one fetch in flight at a time.
type conn struct {
	net.Conn
	timeout time.Duration
	buf     []byte // holds the request, then its response
}

// fetch sends a request and reads the response, whose batches are valid until the next call.
func (c *conn) fetch(req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout + time.Duration(req.MaxWaitMillis)*time.Millisecond))
	c.buf = formatter.AppendRequest(c.buf[:0], req, req.SessionEpoch)
	if _, err := c.Write(c.buf); err != nil {
		return nil, err
	}
	const head = 4 + 4 + 1 // length, correlation id, no tagged fields
	got, err := io.ReadAtLeast(c, c.buf[:cap(c.buf)], head)
	if err != nil {
		return nil, err
	}
	size := 4 + int(int32(binary.BigEndian.Uint32(c.buf)))
	if size < got {
		return nil, fmt.Errorf("%d bytes of a response of %d", got, size)
	}
	c.buf = slices.Grow(c.buf[:got], size-got)[:size]
	for got < size {
		n, err := io.ReadFull(c, c.buf[got:min(size, got+readChunk)])
		if err != nil {
			return nil, err
		}
		if got += n; got < size {
			_ = c.SetDeadline(time.Now().Add(c.timeout))
		}
	}
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	return resp, resp.ReadFrom(c.buf[head:])
}

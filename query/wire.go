// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/millrace/millrace/internal/statestore"
)

// Instances send each other rows in the following format. A row's place is its key in the store, including any window.
//
//	length of the place + 1, uvarint | place | length of the value, uvarint | value | timestamp, varint
//
// A zero byte follows the last row. A response without it was truncated.

// maxField limits the length of a place or value to about the maximum size of a changelog record.
const maxField = 1 << 30

func appendRow(dst []byte, r statestore.RawRows) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(r.Place()))+1)
	dst = append(dst, r.Place()...)
	dst = binary.AppendUvarint(dst, uint64(len(r.Value())))
	dst = append(dst, r.Value()...)
	return binary.AppendVarint(dst, r.Timestamp())
}

// errCut means that a response was truncated.
var errCut = errors.New("the response of another instance was cut off")

// A rowReader reads rows that another instance sends.
type rowReader struct {
	body         io.ReadCloser
	in           byteReader
	place, value []byte
	timestamp    int64
	ended        bool
	err          error
}

type byteReader interface {
	io.Reader
	io.ByteReader
}

func newRowReader(body io.ReadCloser) *rowReader {
	return &rowReader{body: body, in: bufio.NewReader(body), place: []byte{}, value: []byte{}} // an empty key is not nil
}

// rowsIn returns a reader for rows that are already in memory.
func rowsIn(sent []byte) *rowReader {
	return &rowReader{body: http.NoBody, in: bytes.NewReader(sent), place: []byte{}, value: []byte{}}
}

func (r *rowReader) Next() bool {
	if r.ended || r.err != nil {
		return false
	}
	n, err := binary.ReadUvarint(r.in)
	if err == nil && n == 0 {
		r.ended = true
		return false
	}
	if err == nil {
		r.place, err = r.field(r.place, n-1)
	}
	if err == nil {
		n, err = binary.ReadUvarint(r.in)
	}
	if err == nil {
		r.value, err = r.field(r.value, n)
	}
	if err == nil {
		r.timestamp, err = binary.ReadVarint(r.in)
	}
	if err != nil {
		r.err = fmt.Errorf("%w: %w", errCut, err)
	}
	return err == nil
}

// field reads n bytes into buf. It grows buf as data arrives, because n is not trusted.
func (r *rowReader) field(buf []byte, n uint64) ([]byte, error) {
	if n > maxField {
		return buf, fmt.Errorf("a field of %d bytes", n)
	}
	buf = buf[:0]
	for left := int(n); left > 0; {
		part := min(left, 64<<10)
		at := len(buf)
		buf = append(buf, make([]byte, part)...)
		if _, err := io.ReadFull(r.in, buf[at:]); err != nil {
			return buf, err
		}
		left -= part
	}
	return buf, nil
}

func (r *rowReader) Place() []byte    { return r.place }
func (r *rowReader) Value() []byte    { return r.value }
func (r *rowReader) Timestamp() int64 { return r.timestamp }
func (r *rowReader) Err() error       { return r.err }

// Close closes the response. The connection can be reused if all rows were read.
func (r *rowReader) Close() error {
	if r.ended {
		_, _ = r.in.ReadByte() // the connection is reused only after EOF was read
	}
	return r.body.Close()
}

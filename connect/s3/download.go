// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/minio/minio-go/v7"
)

// wholeBytes is the object size up to which ReadAt fetches the whole object at once and keeps it in memory.
const wholeBytes = 64 << 20

// A download reads one version of an object, sequentially or by random access.
type download struct {
	get    func(from, to int64) (io.ReadCloser, error)
	size   int64
	offset int64
	stream io.ReadCloser // the open response body, positioned at offset, or nil
	whole  []byte
	failed error // the first fetch error of ReadAt, as opposed to bad content
}

// ranges returns a function that fetches a byte range of an object, and fails if the object has been replaced.
func (b *bucket) ranges(ctx context.Context, info minio.ObjectInfo) func(from, to int64) (io.ReadCloser, error) {
	return func(from, to int64) (io.ReadCloser, error) {
		var o minio.GetObjectOptions
		err := o.SetMatchETag(info.ETag)
		if from > 0 || to < info.Size {
			err = errors.Join(err, o.SetRange(from, to-1))
		}
		if err != nil {
			return nil, err
		}
		body, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, info.Key, o)
		return body, err
	}
}

// Read implements [io.Reader].
func (d *download) Read(p []byte) (n int, err error) {
	if d.offset >= d.size {
		return 0, io.EOF
	}
	if d.stream == nil {
		if d.stream, err = d.get(d.offset, d.size); err != nil {
			d.stream = nil
			return 0, err
		}
	}
	n, err = d.stream.Read(p)
	if d.offset += int64(n); errors.Is(err, io.EOF) && d.offset < d.size {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Seek implements [io.Seeker]. It supports only [io.SeekStart].
func (d *download) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekStart {
		return 0, errors.ErrUnsupported
	}
	d.rewind()
	d.offset = offset
	return offset, nil
}

func (d *download) rewind() {
	if d.stream != nil {
		_ = d.stream.Close() // it was only read
	}
	d.stream, d.offset = nil, 0
}

// Close ends the open request.
func (d *download) Close() error {
	d.rewind()
	return nil
}

// ReadAt implements [io.ReaderAt]. It is not safe for concurrent use.
func (d *download) ReadAt(p []byte, offset int64) (int, error) {
	switch {
	case offset < 0:
		return 0, fmt.Errorf("the offset %d is negative", offset)
	case offset >= d.size:
		return 0, io.EOF
	case d.size <= wholeBytes:
		if d.whole == nil {
			d.whole = make([]byte, d.size)
			d.fetch(d.whole, 0)
		}
		if d.failed != nil {
			return 0, d.failed
		}
		return bytes.NewReader(d.whole).ReadAt(p, offset)
	}
	n := int(min(int64(len(p)), d.size-offset))
	switch d.fetch(p[:n], offset); {
	case d.failed != nil:
		return 0, d.failed
	case n < len(p):
		return n, io.EOF
	}
	return n, nil
}

func (d *download) fetch(p []byte, offset int64) {
	if len(p) == 0 || d.failed != nil {
		return
	}
	body, err := d.get(offset, offset+int64(len(p)))
	if err == nil {
		defer body.Close()
		_, err = io.ReadFull(body, p)
	}
	d.failed = err
}

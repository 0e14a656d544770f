// SPDX-License-Identifier: Apache-2.0

package savepoint

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/s2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A File holds records of one partition, in the order of their offsets. It never changes once a manifest names it.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	CRC  uint32 `json:"crc32c"`
}

// A summer adds the bytes that are written to it to the size and the checksum of a File.
type summer struct{ *File }

func (s summer) Write(b []byte) (int, error) {
	s.Size, s.CRC = s.Size+int64(len(b)), crc32.Update(s.CRC, castagnoli, b)
	return len(b), nil
}

// A recordWriter appends records to a file.
type recordWriter struct {
	file       *os.File
	compressed *s2.Writer
	head, body []byte
}

// appendTo opens a file for appending, and creates it if necessary. The writer keeps f up to date.
func appendTo(dir string, f *File) (*recordWriter, error) {
	file, err := os.OpenFile(filepath.Join(dir, f.Name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, vfs.PrivateFile)
	if err != nil {
		return nil, err
	}
	compressed := s2.NewWriter(io.MultiWriter(file, summer{f}), s2.WriterSnappyCompat(), s2.WriterConcurrency(1))
	return &recordWriter{file: file, compressed: compressed}, nil
}

func (w *recordWriter) write(r *plan.Raw) error {
	w.body = AppendRecord(w.body[:0], r)
	w.head = binary.AppendUvarint(w.head[:0], uint64(len(w.body)))
	if _, err := w.compressed.Write(w.head); err != nil {
		return err
	}
	_, err := w.compressed.Write(w.body)
	return err
}

func (w *recordWriter) close() error { return errors.Join(w.compressed.Close(), w.file.Close()) }

// A recordReader decodes the uncompressed content of a file.
type recordReader struct {
	in   *bufio.Reader
	body []byte
}

// read decodes the next record into r, whose bytes are valid until the next call. At the end it returns io.EOF.
func (d *recordReader) read(r *plan.Raw) error {
	size, err := binary.ReadUvarint(d.in)
	if err != nil {
		return err
	}
	for d.body = d.body[:0]; err == nil && size > 0; { // in pieces, so that a wrong size allocates nothing
		var piece []byte
		piece, err = d.in.Peek(int(min(size, uint64(d.in.Size()))))
		d.body, size = append(d.body, piece...), size-uint64(len(piece))
		_, _ = d.in.Discard(len(piece)) // cannot fail after Peek
	}
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	if err != nil {
		return err
	}
	return DecodeRecord(d.body, r)
}

// AppendRecord appends the encoding of a record: its offset, and then the record as in a Kafka batch.
func AppendRecord(dst []byte, r *plan.Raw) []byte {
	record := kmsg.Record{TimestampDelta64: r.Timestamp, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
	}
	return record.AppendTo(binary.AppendUvarint(dst, uint64(r.Offset)))
}

// DecodeRecord is the inverse of [AppendRecord]. The bytes of r point into b.
func DecodeRecord(b []byte, r *plan.Raw) error {
	offset, n := binary.Uvarint(b)
	if n <= 0 {
		return io.ErrUnexpectedEOF
	}
	var record kmsg.Record
	if err := record.ReadFrom(b[n:]); err != nil {
		return err
	}
	*r = plan.Raw{Key: record.Key, Value: record.Value, Timestamp: record.TimestampDelta64, Offset: int64(offset)}
	for _, h := range record.Headers {
		r.Headers = append(r.Headers, plan.Header{Key: h.Key, Value: h.Value})
	}
	return nil
}

// open passes the content of a file to a function that reads all of it, and then checks its size and checksum.
func (s *Savepoint) open(f File, read func(io.Reader) error) error {
	name := filepath.Join(s.dir, f.Name)
	file, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s is missing", ErrDamaged, name)
	}
	if err != nil {
		return err
	}
	defer file.Close()
	found := File{Name: f.Name}
	if err := read(io.TeeReader(file, summer{&found})); err != nil {
		return err
	}
	if found != f {
		return fmt.Errorf("%w: the size or the checksum of %s differs", ErrDamaged, name)
	}
	return nil
}

func (s *Savepoint) verify(ctx context.Context, files []File) error {
	for _, f := range files {
		err := s.open(f, func(r io.Reader) error {
			_, err := io.Copy(io.Discard, r)
			return err
		})
		if err := errors.Join(err, context.Cause(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// Verify checks that all files of the savepoint are as they were written.
func (s *Savepoint) Verify(ctx context.Context) error { return s.verify(ctx, s.Files()) }

// Records calls fn for each copied record that a partition had at the moment of the savepoint. The record and its bytes
// are valid during the call.
func (s *Savepoint) Records(p *Partition, fn func(*plan.Raw) error) error {
	for _, f := range p.Files {
		err := s.open(f, func(in io.Reader) error {
			d, r := recordReader{in: bufio.NewReader(s2.NewReader(in, s2.ReaderMaxBlockSize(64<<10)))}, new(plan.Raw)
			for {
				switch err := d.read(r); {
				case errors.Is(err, io.EOF):
					return nil
				case err != nil:
					return fmt.Errorf("%w: %s: %w", ErrDamaged, filepath.Join(s.dir, f.Name), err)
				case r.Offset < p.Start: // deleted after it was copied
					continue
				}
				if err := fn(r); err != nil {
					return err
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Unprocessed is Records for the records that the application had written for itself, and had not yet processed.
func (s *Savepoint) Unprocessed(p *Partition, fn func(*plan.Raw) error) error {
	at := p.origin()
	done := task.CursorOf(at)
	return s.Records(p, func(r *plan.Raw) error {
		if r.Offset < at.Offset || done.Has(order.Unstamp(new(*r)).Writer, r.Offset) {
			return nil
		}
		return fn(r)
	})
}

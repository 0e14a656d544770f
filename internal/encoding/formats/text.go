// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/millrace/millrace/internal/encoding/charset"
)

// A File is the input of a [Reader].
type File struct {
	Name    string        // used in messages and to detect the format
	Content io.ReadSeeker // positioned at its start
	Growing bool          // more may be written, so an unterminated last line is held back
	// Paused reports whether a pipe is currently idle. If it is, the Reader handles the records that it has, instead of
	// waiting to fill its buffer. Paused is nil for other input.
	Paused func() bool
}

// A FileError reports why the rest of a file cannot be read. Retrying does not help.
type FileError struct {
	Name string
	Line int64 // from 1; 0 is the whole file
	Err  error
}

// Error implements error.
func (e *FileError) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %v", e.Name, e.Err)
	}
	return fmt.Sprintf("%s, line %d: %v", e.Name, e.Line, e.Err)
}

// Unwrap returns the cause.
func (e *FileError) Unwrap() error { return e.Err }

// A text is the content of a file after decompression, UTF-16 decoding and removal of the byte-order mark. The offsets
// in this package count the bytes of this content.
type text struct {
	io.Reader
	file    File
	raw     *bufio.Reader
	mark    int64 // length of the skipped UTF-8 byte-order mark
	zipped  bool
	decoded bool  // decoded from UTF-16
	ioErr   error // a read error of file.Content, as opposed to corrupt content
	paused  bool  // the last fill stopped because the pipe was idle
	ended   bool
	final   bool // the text has ended, and its last line is complete
}

// foreign lists the magic numbers of unsupported file types that users mistake for tables or text.
var foreign = [...]struct{ magic, what string }{
	{"PK\x03\x04", "a ZIP archive or an Excel workbook: unpack it, or save it as CSV"},
	{"\xd0\xcf\x11\xe0", "an Excel workbook: save it as CSV"},
	{"PAR1\x15", "Parquet, not text"},
	{"Obj\x01", "Avro, not text"},
	{"%PDF-", "a PDF, not text"},
	{"\x89PNG", "a picture, not text"},
	{"\xff\xd8\xff", "a picture, not text"},
	{"\x28\xb5\x2f\xfd", "compressed with zstd: unpack it, or use gzip"},
	{"\xfd7zXZ", "compressed with xz: unpack it, or use gzip"},
	{"BZh91AY", "compressed with bzip2: unpack it, or use gzip"},
	{"\xff\xfe\x00\x00", "UTF-32: save it as UTF-8"},
	{"\x00\x00\xfe\xff", "UTF-32: save it as UTF-8"},
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func openText(f File, encoding string) (*text, error) {
	t := &text{file: f}
	t.raw = bufio.NewReader(readFunc(t.readContent))
	in := t.raw
	if head, _ := in.Peek(2); string(head) == "\x1f\x8b" {
		t.zipped = true
		unzipped, err := gzip.NewReader(in)
		if err != nil {
			return t, t.end(err)
		}
		in = bufio.NewReader(unzipped)
	}
	head, _ := in.Peek(8)
	if t.ioErr != nil {
		return nil, t.end(t.ioErr)
	}
	for _, kind := range foreign {
		if bytes.HasPrefix(head, []byte(kind.magic)) {
			return nil, &FileError{Name: f.Name, Err: errors.New("it is " + kind.what)}
		}
	}
	t.Reader = in
	if bytes.HasPrefix(head, []byte(utf8Mark)) {
		skipped, _ := in.Discard(len(utf8Mark)) // they are buffered
		t.mark = int64(skipped)
	} else if name := charsetName(encoding); strings.HasPrefix(name, "utf-16") {
		named, _ := htmlindex.Get(name) // charsetName has found it
		t.Reader, t.decoded = charset.NewReaderFor(in, named), true
	} else if charset.Marked(head) {
		t.Reader, t.decoded = charset.NewReader(in), true
	} else if head, _ = in.Peek(in.Buffered()); encoding == "" && charset.Binary(head) {
		return nil, &FileError{Name: f.Name, Err: errZeroBytes}
	}
	return t, nil
}

const utf8Mark = "\xef\xbb\xbf"

var errZeroBytes = errors.New("it is not UTF-8 text, since it has zero bytes: set encoding, for example to utf-16le")

// charsetName returns the standard name of a character set, or "".
func charsetName(label string) string {
	e, err := htmlindex.Get(label)
	if err != nil {
		return ""
	}
	name, _ := htmlindex.Name(e) // every encoding from Get has a name
	return strings.ToLower(name)
}

func (t *text) readContent(p []byte) (int, error) {
	n, err := t.file.Content.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // a wrapped EOF is a broken connection
		t.ioErr = err
	}
	return n, err
}

// fill reads until p is full, the text ends, or the pipe is idle.
func (t *text) fill(p []byte) (n int, _ error) {
	for t.paused = false; n < len(p) && !t.ended; {
		if t.paused = n > 0 && t.file.Paused != nil && t.file.Paused(); t.paused {
			break
		}
		more, err := t.Read(p[n:])
		if n += more; err != nil {
			return n, t.end(err)
		}
	}
	return n, nil
}

// end records that the text has ended, and returns an error unless it ended normally.
func (t *text) end(cause error) error {
	t.ended = true
	switch {
	case t.ioErr != nil:
		return fmt.Errorf("read %s: %w", t.file.Name, t.ioErr)
	case errors.Is(cause, io.EOF):
		t.final = t.zipped || !t.file.Growing
		return nil
	case errors.Is(cause, io.ErrUnexpectedEOF) && t.file.Growing:
		return nil
	}
	return &FileError{Name: t.file.Name, Err: fmt.Errorf("its gzip is damaged or cut short: %w", cause)}
}

func (t *text) seekable() bool { return !t.zipped && !t.decoded }

func (t *text) seek(offset int64) error {
	if _, err := t.file.Content.Seek(t.mark+offset, io.SeekStart); err != nil {
		return fmt.Errorf("read %s: %w", t.file.Name, err)
	}
	t.raw.Reset(readFunc(t.readContent))
	return nil
}

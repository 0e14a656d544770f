// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"unicode/utf8"

	"github.com/millrace/millrace/connect/fileopt"
)

// An Output receives the records of a [Reader]. Its functions must not retain their arguments.
type Output struct {
	// Send receives a record. An error ends the reading, and gets the file's name and the line.
	Send func(key, value []byte) error
	// Reject receives the text of an unreadable record. It returns nil to skip the record.
	Reject func(raw []byte, cause error) error
}

// A Reader sends the records of files, one file at a time. It allocates nothing per record.
type Reader struct {
	options fileopt.Reading
	option  string // the configured format, which may be Auto
	log     *slog.Logger
	keys    *Keys
	kinds   map[string]string // column kinds of earlier files, by header

	// State of the open file:
	window
	format  string
	charset recordDecoder
	rows    *rows // nil unless the file is CSV and its header is known
	grown   bool  // the current record is the rest of a line whose start was already sent
	stray   bool  // an undecodable line was sent as raw bytes

	value []byte
}

// NewReader returns a reader that logs its guesses. [Check] must have passed.
func NewReader(log *slog.Logger, format string, o fileopt.Reading) *Reader {
	return &Reader{options: o, option: format, log: log, keys: NewKeys(o.Key), kinds: map[string]string{}}
}

// Open switches to a file at a position. The zero Position is the start. If the text before the position has changed
// since it was read, Open returns [ErrChanged]. Without the flag thorough, Open may verify only the last bytes before
// the position.
func (r *Reader) Open(f File, from Position, thorough bool) error {
	t, err := openText(f, r.options.Encoding)
	if err != nil {
		return err
	}
	r.window, r.charset, r.rows = window{text: t, buf: r.buf[:0]}, decoderOf(t, r.options.Encoding), nil
	r.stray, r.grown = false, false
	if err := r.resume(from, thorough); err != nil {
		return err
	}
	if r.format = from.Format; from.Line == 0 || r.format == "" {
		r.format = Of(r.option, f.Name)
	}
	if r.format == CSV && from.Line > 0 {
		return r.useTable(from.Table)
	}
	return nil
}

// Close forgets the open file, and releases the buffer if it has grown large. The reader can then open another file.
func (r *Reader) Close() {
	if cap(r.buf) > 4*readBytes {
		r.buf, r.value = nil, nil
	}
	r.window, r.rows = window{buf: r.buf[:0]}, nil
}

// Position returns the position at which reading of the open file would resume.
func (r *Reader) Position() Position {
	p := r.position()
	if p.Format = r.format; r.rows != nil {
		p.Table = r.rows.table()
	}
	return p
}

// Ahead returns a copy of up to n bytes of text after the position. It must be called directly after Open.
func (r *Reader) Ahead(n int) ([]byte, error) {
	// Ignore corrupt content here. Send reports it.
	if err := r.read(max(n-len(r.rest()), 0)); err != nil && r.ioErr != nil {
		return nil, err
	}
	return bytes.Clone(r.rest()[:min(n, len(r.rest()))]), nil
}

// Waiting reports whether the file ends with a partial record that [Reader.Send] has not sent.
func (r *Reader) Waiting() bool {
	rest := r.rest()
	return !blank(rest[lineEnd(rest):])
}

// Unterminated reports whether the file ends with a line or row that was sent without a line end.
func (r *Reader) Unterminated() bool {
	return (r.format == Lines || r.format == CSV) && !r.zipped && r.ended && r.done.line > 0 && r.done.pos == len(r.buf)
}

// Send sends the rest of the open file to out, and rejects unreadable records. Between reads it calls the function
// mark, in which the caller stores [Reader.Position]. The caller must store the final position itself, after Send
// returns. An error that affects the whole file is a [*FileError].
func (r *Reader) Send(ctx context.Context, out Output, mark func() error) error {
	if ready, err := r.prepare(); err != nil || !ready {
		return err
	}
	for marked := r.base + int64(r.done.pos); ; {
		raw, line, ok := r.next()
		if !ok && r.ended {
			return r.finish()
		}
		var err error
		if ok {
			err = r.send(out, raw, line)
		} else if err = errors.Join(ctx.Err(), r.more()); err == nil {
			err = r.sendPlainLines(out)
		}
		if offset := r.base + int64(r.done.pos); err == nil && offset-marked >= readBytes {
			marked, err = offset, mark()
		}
		if err != nil {
			return err
		}
	}
}

// sendPlainLines is a fast path that sends all complete lines in the buffer, if they are all UTF-8 and end with a bare
// "\n". It checks this once per buffer instead of once per line. If the check fails, it sends nothing, and
// [Reader.next] handles the lines.
func (r *Reader) sendPlainLines(out Output) error {
	rest := r.rest()
	if r.format != Lines || r.charset.decoder != nil || r.at.line == 0 || !bytes.HasPrefix(rest, []byte("\n")) {
		return nil
	}
	if rest = rest[1 : bytes.LastIndexByte(rest, '\n')+1]; bytes.IndexByte(rest, '\r') >= 0 || !utf8.Valid(rest) {
		return nil
	}
	for len(rest) > 0 {
		size := bytes.IndexByte(rest, '\n')
		line := rest[:size]
		rest, r.at.pos, r.at.line = rest[size+1:], r.at.pos+1+size, r.at.line+1
		if !r.options.BlankLines && blank(line) {
			continue
		}
		r.done = r.at
		if err := out.Send(nil, line); err != nil {
			return r.inLine(r.at.line, err)
		}
	}
	return nil
}

// prepare detects the JSON variant or CSV header from the file's content. It reports whether the file had enough
// content for the detection.
func (r *Reader) prepare() (ready bool, _ error) {
	switch {
	case r.format == Lines && len(r.options.Key) > 0:
		return false, &FileError{Name: r.file.Name, Err: errors.New("it is read as lines, which have no columns for key: set format to csv or jsonl")}
	case r.format == Lines || r.at.line > 0:
		return true, nil
	case r.format == CSV:
		return r.findTable()
	case r.option == Auto:
		if err := r.more(); err != nil {
			return false, err
		}
		r.format = jsonFormat(r.format, r.rest())
	}
	return true, nil
}

// next returns the text of the next record in the buffer, and the line where it begins.
func (r *Reader) next() (raw []byte, line int64, ok bool) {
	if r.format == JSON {
		return r.nextValue()
	}
	for {
		rest := r.rest()
		skip := 0
		if r.at.line > 0 {
			skip = lineEnd(rest)
		}
		rest, line = rest[skip:], r.at.line+1
		size, inner, empty := r.measure(rest)
		if size == len(rest) && !r.wholeWithoutEnd(rest) {
			return nil, 0, false
		}
		if r.grown = skip == 0 && r.at.line > 0; r.grown {
			line--
			// Text after a complete JSON object is a new record.
			r.grown = r.format != JSONL || r.buf[max(r.at.pos, 1)-1] != '}'
		}
		r.at.pos, r.at.line = r.at.pos+skip+size, line+inner
		if !empty {
			r.done = r.at
			return rest[:size], line, true
		}
	}
}

// measure returns the size of the line or row at the start of text, the number of line endings in it, and whether it is
// skipped as blank.
func (r *Reader) measure(text []byte) (size int, lineEnds int64, empty bool) {
	if r.rows != nil {
		row := &r.rows.row
		row.split(text, r.rows.separator)
		return row.size, row.lineEnds, row.blank()
	}
	size = lineLength(text)
	return size, 0, blank(text[:size]) && !(r.format == Lines && r.options.BlankLines)
}

// wholeWithoutEnd reports whether the text at the end of the buffer is a complete record, although no line ending
// follows it.
func (r *Reader) wholeWithoutEnd(text []byte) bool {
	return len(text) > 0 && (r.final || r.ended && r.format == JSONL && wholeObject(text))
}

var errGrown = errors.New("it was sent before its writer had finished it, so that record is cut short: " +
	"set errors.tolerance=all to skip the rest, and follow=true for files that are being written")

func (r *Reader) send(out Output, raw []byte, line int64) error {
	if r.grown {
		return out.Reject(raw, r.inLine(line, errGrown))
	}
	key, value, err := r.record(raw, line)
	switch {
	case err == nil:
		return r.inLine(line, out.Send(key, value))
	case errors.Is(err, errHeaderAgain):
		return nil
	}
	return out.Reject(raw, r.inLine(line, err))
}

// inLine adds the file name and line number to a record's error.
func (r *Reader) inLine(line int64, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s, line %d: %w", r.file.Name, line, err)
}

func (r *Reader) record(raw []byte, line int64) (key, value []byte, _ error) {
	decoded, err := r.charset.decode(raw)
	switch {
	case r.format == Lines && err != nil:
		if !r.stray {
			r.log.Warn("a line is sent as bytes, since "+err.Error(), "file", r.file.Name, "line", line)
		}
		r.stray = true
		return nil, raw, nil // keep invalid bytes in logs intact
	case r.format == Lines:
		return nil, decoded, nil
	case err != nil:
		return nil, nil, err
	case r.format == CSV:
		if &decoded[0] != &raw[0] {
			r.rows.row.split(decoded, r.rows.separator)
		}
		r.value, err = r.rows.appendObject(r.value[:0])
	default:
		r.value, err = appendValue(r.value[:0], decoded, r.format)
	}
	if err == nil {
		key, err = r.keys.Of(r.value)
	}
	return key, r.value, err
}

func (r *Reader) finish() error {
	if r.final && r.at.inArray {
		return &FileError{r.file.Name, r.at.line, errors.New("the array is not closed: the file is cut short")}
	}
	return nil
}

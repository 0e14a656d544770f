// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
)

// An input holds the flags that control how lines become records.
type input struct {
	keySeparator string
	headers      []string
	partition    int32
	null         string
	kind         string // lines or json
	binary       bool   // lines are bytes, not text

	separator []byte
	fixed     []kgo.RecordHeader

	encodeKey, encodeValue byteType // nil without a schema
}

// maxLine is the maximum line length. It is larger than any record that a broker accepts.
const maxLine = 128 << 20

func (in *input) add(cmd *cobra.Command) {
	p := cmd.Flags()
	p.StringVarP(&in.keySeparator, "key-separator", "K", "", `separator between key and value; empty: records have no keys. \t is a tab`)
	p.StringArrayVarP(&in.headers, "header", "H", nil, "header to add to each record, as `name=value`; may be repeated")
	p.Int32VarP(&in.partition, "partition", "p", -1, "partition to write to; -1: choose by the key's hash, as Kafka does")
	p.StringVarP(&in.null, "null", "Z", "", "treat a key or value with this `text` as null; empty: disabled")
	p.StringVar(&in.kind, "input", "lines", "input format: lines, or json as consume --json prints it")
	p.BoolVar(&in.binary, "binary", false, "treat lines as raw bytes: send byte-order marks, UTF-16 and carriage returns unchanged")
	_ = cmd.RegisterFlagCompletionFunc("input", cobra.FixedCompletions([]string{"lines", "json"}, cobra.ShellCompDirectiveNoFileComp))
}

func (in *input) check() error {
	if in.kind != "lines" && in.kind != "json" {
		return cli.Usagef("--input %q: want lines or json", in.kind)
	}
	sep, err := unescapeAll(in.keySeparator)
	if err != nil {
		return err
	}
	if in.kind == "json" && sep != "" {
		return cli.Usagef("--input json has keys of its own: no --key-separator")
	}
	if in.kind == "json" && in.binary {
		return cli.Usagef("--input json is text: no --binary")
	}
	if in.partition < -1 {
		return cli.Usagef("--partition %d: must not be negative", in.partition)
	}
	in.separator = []byte(sep)
	for _, h := range in.headers {
		name, value, ok := strings.Cut(h, "=")
		if !ok {
			return cli.Usagef("--header %q: want name=value", h)
		}
		in.fixed = append(in.fixed, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return nil
}

// manual reports whether records may specify their own partition.
func (in *input) manual() bool { return in.partition >= 0 || in.kind == "json" }

// checkFile validates all lines of a regular file in advance, so that an invalid line is found before anything is sent.
// It does nothing for a pipe or a terminal, whose lines are sent as they arrive.
func (in *input) checkFile(ctx context.Context, r io.Reader) error {
	f, ok := r.(*os.File)
	if !ok || in.kind != "json" && len(in.separator) == 0 && in.encodeValue == nil {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // the actual read reports the error
	}
	at, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil //nolint:nilerr // as above
	}
	lines := in.open(io.NewSectionReader(f, at, info.Size()-at))
	defer lines.close()
	for err == nil {
		_, err = lines.next(ctx)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("nothing was sent: %w", err)
}

// A reader turns lines into records. A separate goroutine copies the input into a pipe, because a blocked read from a
// terminal can't be interrupted. The goroutine ends when the reader is closed or the input ends. If it is blocked in a
// read, it may last until the process exits.
type reader struct {
	in    *input
	pipe  *io.PipeReader
	lines *bufio.Scanner
	n     int
}

// open begins to read. The caller closes the reader.
func (in *input) open(r io.Reader) *reader {
	pipe, w := io.Pipe()
	go func() {
		_, err := io.Copy(w, r)
		w.CloseWithError(err)
	}()
	rd := &reader{in: in, pipe: pipe, lines: bufio.NewScanner(pipe)}
	if !in.binary {
		rd.lines = bufio.NewScanner(cli.Text(pipe))
		rd.lines.Split(new(textLines).split)
	}
	rd.lines.Buffer(make([]byte, 0, 64<<10), maxLine)
	return rd
}

// close interrupts the method next. It is safe for concurrent use.
func (rd *reader) close() { _ = rd.pipe.Close() } // closing a pipe never fails

// textLines splits text into lines like [bufio.ScanLines]. In a text without any line feed, carriage returns end the
// lines, as on classic Mac OS.
type textLines struct{ lf, cr bool }

func (t *textLines) split(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if !t.cr {
		advance, line, err = bufio.ScanLines(data, atEOF)
		t.lf = t.lf || advance > 0 && data[advance-1] == '\n'
		t.cr = !t.lf && bytes.IndexByte(line, '\r') >= 0
	}
	if !t.cr || len(data) == 0 {
		return advance, line, err
	}
	if i := bytes.IndexByte(data, '\r'); i >= 0 {
		return i + 1, data[:i], nil
	}
	return len(data), data, nil
}

// skips reports whether a line is ignored. Only blank lines are, and only if they can't be records: in JSON input, or
// if they lack a required key separator.
func (in *input) skips(line []byte) bool {
	if len(bytes.TrimSpace(line)) > 0 {
		return false
	}
	return in.kind == "json" || len(in.separator) > 0 && !bytes.Contains(line, in.separator)
}

// next returns the next record, and io.EOF at the end. While it waits for input, it notices the end of ctx only if the
// reader is closed too.
func (rd *reader) next(ctx context.Context) (*kgo.Record, error) {
	for {
		more := rd.lines.Scan()
		rd.n++
		switch err := rd.lines.Err(); {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil: // the scanner may hold a part of the line
			return nil, fmt.Errorf("read line %d: %w", rd.n, err)
		case !more:
			return nil, io.EOF
		case rd.in.skips(rd.lines.Bytes()):
			continue
		}
		r, err := rd.in.record(rd.lines.Bytes())
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", rd.n, err)
		}
		return r, nil
	}
}

var errNoSeparator = errors.New("the line has no key separator")

// record builds a record from line. The record keeps no reference to line.
func (in *input) record(line []byte) (*kgo.Record, error) {
	parse := in.parseLine
	if in.kind == "json" {
		parse = parseJSON
	}
	r, err := parse(line)
	if err != nil {
		return nil, err
	}
	r.Value = in.orNull(r.Value)
	if err := in.encode(r); err != nil {
		return nil, err
	}
	r.Headers = append(r.Headers, in.fixed...)
	if in.partition >= 0 || in.kind != "json" {
		r.Partition = in.partition
	}
	return r, nil
}

// parseLine parses a line that is a value, or a key and a value.
func (in *input) parseLine(line []byte) (*kgo.Record, error) {
	line = bytes.Clone(line)
	if len(in.separator) == 0 {
		return &kgo.Record{Value: line}, nil
	}
	key, value, ok := bytes.Cut(line, in.separator)
	if !ok {
		return nil, fmt.Errorf("%w: %q", errNoSeparator, in.separator)
	}
	return &kgo.Record{Key: in.orNull(key), Value: value}, nil
}

// encode encodes a record's key and value with their schemas. It removes any header that names an earlier schema.
func (in *input) encode(r *kgo.Record) (err error) {
	for _, part := range []struct {
		name, header string
		encode       byteType
		data         *[]byte
	}{{"key", schemabinding.KeyHeader, in.encodeKey, &r.Key}, {"value", schemabinding.ValueHeader, in.encodeValue, &r.Value}} {
		if part.encode == nil || *part.data == nil {
			continue
		}
		if *part.data, err = part.encode(*part.data); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
		r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == part.header })
	}
	return nil
}

func (in *input) orNull(b []byte) []byte {
	if in.null != "" && string(b) == in.null {
		return nil
	}
	return b
}

// mixedPartitioner uses a record's own partition if it has one, and otherwise the partition that Kafka's producer would
// choose.
func mixedPartitioner() kgo.Partitioner {
	return kgo.BasicConsistentPartitioner(func(topic string) func(*kgo.Record, int) int {
		byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
		return func(r *kgo.Record, n int) int {
			if r.Partition >= 0 {
				return int(r.Partition)
			}
			return byKey.Partition(r, n)
		}
	})
}

// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/encoding/formats"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
)

// An input is a binding of a topic that the topology reads.
type input struct {
	Binding
	inputOptions
	source       *plan.Node
	files        []string
	keys, values *codec
	times        *timeFormat
	eventTime    plan.EventTime
	raw          plan.Raw // its argument

	keyNames            []string // the columns of the key; none: every record has fixedKey
	keyFields           []field  // the fields that keyNames fill; nil: one column has the whole key
	fixedKey            []byte
	timeName, valueName string // valueName is "" if the value has all columns
}

func newInput(b Binding, source *plan.Node) (_ *input, err error) {
	in := &input{Binding: b, source: source, keys: newCodec(source.Keys), values: newCodec(source.Values), timeName: timeColumn}
	in.eventTime = source.EventTimes()
	if in.inputOptions, err = optionsOf[inputOptions](b); err != nil {
		return nil, err
	}
	if source.Log && in.Value == "" { // the source takes any text; it gets unknown columns too, and rejects them
		in.values, in.Missing = newCodec(serdeconv.Text(serde.JSON[rulebook.Rule]())), "zero"
		in.values.others = &shape{}
	}
	if in.times, err = newTimeFormat(in.TimeFormat, in.TimeZone); err != nil {
		return nil, err
	}
	if in.Time != "" {
		in.timeName = in.Time
	}
	if in.valueName = in.Value; in.Value == "" && !in.values.flat() {
		in.valueName = valueColumn
	}
	if err := in.planKey(); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if in.files, err = list(b.Path); err != nil {
		return nil, err
	}
	for _, name := range in.files {
		if _, err := formatOf(in.Format, name); err != nil {
			return nil, err
		}
	}
	return in, nil
}

// planKey works out how the option key makes a key.
func (in *input) planKey() (err error) {
	switch in.keyNames = in.Key; {
	case in.source.Keyless:
		in.keyNames = nil
	case in.Key == nil:
		in.keyNames = []string{keyColumn}
	case slices.Equal(in.Key, []string{none}):
		if in.keyNames = nil; in.keys.serde != nil {
			in.fixedKey, err = in.keys.serde.Encode(in.keys.serde.Type.New())
		}
		return err
	}
	var names []string
	for _, f := range in.keys.fields {
		names = append(names, f.name)
	}
	for _, name := range in.keyNames {
		switch i, _ := in.keys.fieldFor(name); {
		case i >= 0 && name != keyColumn:
			in.keyFields = append(in.keyFields, in.keys.fields[i])
		case len(in.keyNames) == 1:
		case names == nil:
			return fmt.Errorf("a key of type %v takes one column", in.keys.of)
		default:
			return unknown("field", name, "the key has", names)
		}
	}
	return nil
}

// read passes the records of one file to add. An error of add gets the record's place.
func (in *input) read(ctx context.Context, name string, log *slog.Logger, add func(record) error) (err error) {
	file := os.Stdin
	if name != stdio {
		if file, err = os.Open(name); err != nil {
			return err
		}
		defer file.Close()
	}
	format, _ := formatOf(in.Format, name) // newInput has checked it
	d := &decoder{splitter: newSplitter(in), converter: converter{times: in.times}, tabular: format == formats.CSV || format == parquet}
	visit := func(row []byte) error {
		r, err := d.record(row)
		if err != nil {
			return err
		}
		return add(r)
	}
	if format == parquet {
		err = readParquet(ctx, file, visit)
	} else {
		err = in.readText(ctx, formats.File{Name: name, Content: file}, format, d, log, visit)
	}
	if err != nil {
		return err
	}
	if err := d.checkFields(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (in *input) readText(ctx context.Context, file formats.File, format string, d *decoder, log *slog.Logger, visit func([]byte) error) error {
	reading, option := in.Reading, in.Format
	reading.Key, reading.BlankLines = nil, in.BlankLines && in.values.kind == kindText
	if !in.values.untyped() { // the Go types decide, and not the cells
		reading.Text = []string{"*"}
	} else {
		reading.Text = append(slices.Concat(reading.Text, in.keyNames), in.timeName)
	}
	if reading.Repeats == "" {
		reading.Repeats = "skip"
	}
	send := func(_, row []byte) error { return visit(row) }
	switch {
	case format == "" && in.values.flat():
		option = formats.JSONL
	case format == "" || format == formats.Lines:
		var quoted []byte
		send = func(_, line []byte) error {
			if !utf8.Valid(line) {
				return errors.New("it is not UTF-8: set encoding, for example to windows-1252")
			}
			quoted = appendQuoted(quoted[:0], line)
			return visit(quoted)
		}
	}
	reader := formats.NewReader(log, option, reading)
	if format == formats.CSV {
		d.csv, d.unescape = reader, !in.Formulas
	}
	if err := reader.Open(file, formats.Position{}, false); err != nil {
		return err
	}
	reject := func(_ []byte, cause error) error { return cause }
	return reader.Send(ctx, formats.Output{Send: send, Reject: reject}, func() error { return nil })
}

func readParquet(ctx context.Context, file *os.File, visit func([]byte) error) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	n := 0
	for row, err := range formats.ParquetCodec.Rows(file, info.Size()) {
		if err != nil {
			return fmt.Errorf("%s: %w", file.Name(), err)
		}
		n++
		if err := errors.Join(ctx.Err(), visit(row)); err != nil {
			return fmt.Errorf("%s, row %d: %w", file.Name(), n, err)
		}
	}
	return nil
}

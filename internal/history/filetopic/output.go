// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/encoding/formats"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
)

// An output is a binding of a topic that the topology writes.
type output struct {
	Binding
	outputOptions
	target       string // the resolved path
	draft        *draft
	keys, values *codec
}

// newOutput returns an output with its defaults, except for that of Time. A topic of dead letters has no sinks.
func newOutput(b Binding, sinks []*plan.Node) (_ *output, err error) {
	out := &output{Binding: b, target: resolved(b.Path), keys: newCodec(serdecore.Guess), values: newCodec(serdecore.Guess)}
	if out.outputOptions, err = optionsOf[outputOptions](b); err != nil {
		return nil, err
	}
	if out.Format, err = formatOf(out.Format, b.Path); err != nil {
		return nil, err
	}
	if out.Format == "" && b.Path != stdio {
		return nil, errors.New("its format is unknown: end the name with .csv, .jsonl, .json or .parquet, or set format")
	}
	if len(sinks) > 0 {
		out.keys, out.values = newCodec(sinks[0].Keys), newCodec(sinks[0].Values)
		if sinks[0].Keyless {
			out.Key = cmp.Or(out.Key, none)
		}
		if !slices.ContainsFunc(sinks, func(n *plan.Node) bool { return !n.Updates }) {
			out.Rows = cmp.Or(out.Rows, "latest")
		}
	}
	out.Format, out.Key = cmp.Or(out.Format, formats.JSONL), cmp.Or(out.Key, keyColumn)
	for _, name := range []string{out.Key, out.Time} {
		if _, taken := out.values.fieldFor(name); name != none && (taken || name == valueColumn && !out.values.flat()) {
			return nil, fmt.Errorf("the value has a column %q already: choose another name, or none", name)
		}
	}
	return out, nil
}

func (out *output) reserve() (err error) {
	if out.Path != stdio {
		out.draft, err = newDraft(out.target)
	}
	return err
}

// columns returns the columns that the types imply.
func (out *output) columns() (names []string) {
	names = []string{out.Key}
	for _, f := range out.values.fields {
		names = append(names, f.name)
	}
	if !out.values.flat() {
		names = append(names, valueColumn)
	}
	if out.values.others != nil { // the names are not certain
		names = names[:1]
	}
	return slices.DeleteFunc(append(names, out.Time), func(name string) bool { return name == none })
}

// appendRow appends a record as a row. For the format lines, it appends only the value.
func (out *output) appendRow(dst []byte, r record) (_ []byte, err error) {
	value := jsontext.Value("null")
	if r.value != nil {
		if value, err = out.values.toJSON(r.value); err != nil {
			return dst, err
		}
	}
	if out.Format == formats.Lines {
		if value.Kind() == '"' {
			value = unquoted(value)
		}
		return append(dst, value...), nil
	}
	dst = append(dst, '{')
	if out.Key != none {
		key, err := out.keys.toJSON(r.key)
		if err != nil {
			return dst, fmt.Errorf("key: %w", err)
		}
		dst = append(appendName(dst, out.Key), key...)
	}
	switch {
	case r.value == nil:
		dst = append(appendName(dst, tombstoneColumn), "true"...)
	case !out.values.flat() || value.Kind() != '{':
		dst = append(appendName(dst, valueColumn), value...)
	default:
		members := bytes.TrimSpace(value[1:bytes.LastIndexByte(value, '}')])
		if len(members) > 0 && out.Key != none {
			dst = append(dst, ',')
		}
		dst = append(dst, members...)
	}
	if out.Time != none {
		dst = strconv.AppendInt(appendName(dst, out.Time), r.timestamp, 10)
	}
	if dst = append(dst, '}'); out.values.others != nil && !jsontext.Value(dst).IsValid() {
		return dst, fmt.Errorf("its value has a column %q or %q already: choose other names with the options key and time", out.Key, out.Time)
	}
	return dst, nil
}

// appendOrder appends the bytes by which a record is sorted. The latest rows are sorted by key, and the sorter keeps
// the records of a key in the order of their offsets. All rows are sorted by time, key and content, because the
// offsets depend on timing if several tasks write to a partition.
func (out *output) appendOrder(dst []byte, r record, row []byte) []byte {
	if out.Rows == "latest" {
		return append(dst, r.key...)
	}
	dst = append(binary.BigEndian.AppendUint64(dst, uint64(r.timestamp)), r.key...)
	return append(binary.BigEndian.AppendUint32(append(dst, 0), uint32(len(row))), row...)
}

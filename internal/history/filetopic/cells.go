// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/encoding/formats"
)

// A converter turns the cells of one file into the JSON that their Go types expect.
type converter struct {
	times    *timeFormat
	csv      *formats.Reader // nil unless the file is CSV
	unescape bool            // remove the apostrophe before a formula
}

// append appends a cell. It leaves most mismatches to the topic's serde, whose error names the field.
func (c converter) append(dst []byte, s shape, cell jsontext.Value) (_ []byte, err error) {
	quoted, text := cell.Kind() == '"', []byte(cell)
	if quoted {
		text = unquoted(cell)
	}
	switch {
	case isNull(cell), len(text) == 0 && s.kind != kindText && s.kind != kindAny && s.kind != kindCustom:
		return append(dst, "null"...), nil
	case s.kind == kindTime:
		var t time.Time
		t, err = c.times.parse(string(text))
		dst = append(t.AppendFormat(append(dst, '"'), time.RFC3339Nano), '"')
	case s.kind == kindText && !quoted && !bytes.HasPrefix(cell, []byte(`{"`+bytesColumn)):
		dst = appendQuoted(dst, text)
	case s.kind == kindNumber && (quoted || cell.Kind() == '0'):
		dst, err = c.appendNumber(dst, s, text)
	case !quoted:
		dst = append(dst, cell...)
	case s.kind == kindBool:
		dst, err = appendBool(dst, text)
	case s.wantsJSON(cell, text):
		dst = append(dst, text...)
	case c.unescape && len(text) > 0 && text[0] == '\'':
		dst = appendQuoted(dst, formats.Unescaped(text))
	default:
		dst = append(dst, cell...)
	}
	if err != nil {
		return dst, fmt.Errorf("%.60q: %w", text, err)
	}
	return dst, nil
}

// wantsJSON reports whether the type takes the text of a string as JSON, and not the string.
func (s shape) wantsJSON(cell jsontext.Value, text []byte) bool {
	switch s.kind {
	case kindList, kindObject:
		return jsontext.Value(text).IsValid()
	case kindCustom:
		return jsontext.Value(text).IsValid() && json.Unmarshal(cell, reflect.New(s.of).Interface()) != nil
	default:
		return false
	}
}

var (
	// looseNumber matches numbers that JSON does not allow, such as +5, 007 and .5.
	looseNumber = regexp.MustCompile(`^(?:\+|(-))?0*(\d*?)(\d?)(\.\d+)?([eE][-+]?\d+)?$`)
	errNoNumber = errors.New("it is not a number: fix the cell, or set csv.decimal or csv.null")
)

func (c converter) appendNumber(dst []byte, s shape, text []byte) (_ []byte, err error) {
	var known bool
	start := len(dst)
	if c.csv != nil {
		if dst, known, err = c.csv.AppendNumber(dst, text); err != nil {
			return dst, err
		}
	} else if known = jsontext.Value(text).Kind() == '0' && jsontext.Value(text).IsValid(); known {
		dst = append(dst, text...)
	}
	if !known {
		if dst, err = c.appendLooseNumber(dst, s, text); err != nil {
			return dst, err
		}
	}
	// Programs such as pandas write the integers of a column that has gaps as 5.0.
	if whole, fraction, ok := bytes.Cut(dst[start:], []byte(".")); ok && len(bytes.Trim(fraction, "0")) == 0 {
		dst = dst[:start+len(whole)]
	}
	return dst, nil
}

func (c converter) appendLooseNumber(dst []byte, s shape, text []byte) ([]byte, error) {
	parts := looseNumber.FindSubmatch(text)
	switch {
	case parts != nil && bytes.ContainsAny(text[:len(text)-len(parts[5])], "0123456789") && (parts[4] == nil || c.csv == nil || c.csv.ReadsPoint()):
		if dst = append(append(append(dst, parts[1]...), parts[2]...), parts[3]...); len(parts[2])+len(parts[3]) == 0 {
			dst = append(dst, '0')
		}
		return append(append(dst, parts[4]...), parts[5]...), nil
	case s.of.PkgPath() != "": // an enum of protobuf takes its name
		return appendQuoted(dst, text), nil
	}
	return dst, errNoNumber
}

func appendBool(dst, text []byte) ([]byte, error) {
	switch strings.ToLower(string(text)) {
	case "true", "t", "yes", "y", "1":
		return append(dst, "true"...), nil
	case "false", "f", "no", "n", "0":
		return append(dst, "false"...), nil
	}
	return dst, errors.New("it is neither true nor false")
}

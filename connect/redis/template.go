// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/rows"
)

// A template builds the Redis key of a record. It is the parsed form of the option "key", such as "${topic}:${key}".
type template []piece

// A piece is literal text and the variable after it, if there is one.
type piece struct{ text, variable string }

func parseTemplate(text string) (t template, err error) {
	for text != "" {
		before, rest, found := strings.Cut(text, "${")
		variable, after, closed := strings.Cut(rest, "}")
		field, ofKey := strings.CutPrefix(variable, "key.")
		switch {
		case !found, closed && (variable == "topic" || variable == "partition" || variable == "key" || ofKey && field != ""):
		case !closed:
			return nil, errors.New("a ${ lacks its }")
		default:
			return nil, fmt.Errorf("${%s} is none of ${topic}, ${partition}, ${key} and ${key.FIELD}", variable)
		}
		t, text = append(t, piece{before, variable}), after
	}
	return t, nil
}

func (t template) fill(parser *rows.Parser, r *connect.Record) (key []byte, err error) {
	key = make([]byte, 0, 16+len(r.Topic)+len(r.Key))
	for _, p := range t {
		switch key = append(key, p.text...); p.variable {
		case "":
		case "topic":
			key = append(key, r.Topic...)
		case "partition":
			key = strconv.AppendInt(key, int64(r.Partition), 10)
		default:
			if key, err = appendKey(key, parser, r.Key, strings.TrimPrefix(p.variable[len("key"):], ".")); err != nil {
				return nil, err
			}
		}
	}
	if bytes.HasPrefix(key, []byte(reserved)) {
		return nil, fmt.Errorf("the Redis key %.200q is reserved for the sink's offsets", key)
	}
	return key, nil
}

// appendKey appends one field of a record's key, or all of it if field is "".
func appendKey(dst []byte, parser *rows.Parser, key []byte, field string) ([]byte, error) {
	if key == nil {
		return nil, errors.New("the record has no key: give it one with the transform ValueToKey, or choose type stream or list")
	}
	var fields rows.Row
	if rows.IsObject(key) {
		fields, _ = parser.Row(key) // a key that does not parse is used as text
	}
	switch {
	case field != "" && fields.Get(field).Null():
		return nil, fmt.Errorf("the record's key has no field %q", field)
	case field != "":
		return append(dst, fields.Get(field).Text()...), nil
	case len(fields) == 0:
		return append(dst, plain(key)...), nil
	case len(fields) == 1:
		return append(dst, fields[0].Value.Text()...), nil
	}
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, ':')
		}
		for _, c := range []byte(f.Value.Text()) {
			if c == ':' || c == '\\' { // escape, to keep ("a:b", "c") and ("a", "b:c") distinct
				dst = append(dst, '\\')
			}
			dst = append(dst, c)
		}
	}
	return dst, nil
}

// plain unquotes src if it is a JSON string, and otherwise returns it unchanged.
func plain(src []byte) []byte {
	if bytes.HasPrefix(src, []byte{'"'}) {
		if v, err := rows.Scalar(src); err == nil {
			return []byte(v.Text())
		}
	}
	return src
}

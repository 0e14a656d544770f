// SPDX-License-Identifier: Apache-2.0

package records

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A jsonRecord is one line of the output of "consume --json". Data that is not valid UTF-8 goes into the Base64 fields.
type jsonRecord struct {
	Topic       string       `json:"topic,omitempty"`
	Partition   *int32       `json:"partition,omitempty"`
	Offset      *int64       `json:"offset,omitempty"`
	Timestamp   *int64       `json:"timestamp,omitempty"` // ms
	Key         *string      `json:"key"`
	KeyBase64   []byte       `json:"key_base64,omitempty"`
	Value       *string      `json:"value"`
	ValueBase64 []byte       `json:"value_base64,omitempty"`
	Headers     []jsonHeader `json:"headers,omitempty"`
}

type jsonHeader struct {
	Name        string  `json:"name"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
}

// split returns b as text if it is valid UTF-8, and otherwise as raw bytes for base64. Both are nil if b is nil.
func split(b []byte) (text *string, raw []byte) {
	switch {
	case b == nil:
		return nil, nil
	case utf8.Valid(b):
		s := string(b)
		return &s, nil
	default:
		return nil, b
	}
}

// appendJSON appends r to dst as one line of JSON.
func appendJSON(dst []byte, r *kgo.Record) []byte {
	ms := r.Timestamp.UnixMilli()
	j := jsonRecord{Topic: r.Topic, Partition: &r.Partition, Offset: &r.Offset, Timestamp: &ms}
	j.Key, j.KeyBase64 = split(r.Key)
	j.Value, j.ValueBase64 = split(r.Value)
	for _, h := range r.Headers {
		jh := jsonHeader{Name: h.Key}
		jh.Value, jh.ValueBase64 = split(h.Value)
		j.Headers = append(j.Headers, jh)
	}
	line, err := json.Marshal(&j)
	if err != nil { // impossible for strings, numbers and bytes
		panic(err)
	}
	return append(append(dst, line...), '\n')
}

// jsonInput is one line of the JSON input of "produce", with the same fields as a jsonRecord. A key or value that is
// not a string, such as an object, is taken as its JSON text.
type jsonInput struct {
	Topic       jsontext.Value `json:"topic"`
	Partition   *int32         `json:"partition"`
	Offset      jsontext.Value `json:"offset"`
	Timestamp   *int64         `json:"timestamp"` // ms
	Key         jsontext.Value `json:"key"`
	KeyBase64   []byte         `json:"key_base64"`
	Value       jsontext.Value `json:"value"`
	ValueBase64 []byte         `json:"value_base64"`
	Headers     []struct {
		Name        string         `json:"name"`
		Value       jsontext.Value `json:"value"`
		ValueBase64 []byte         `json:"value_base64"`
	} `json:"headers"`

	Unknown map[string]jsontext.Value `json:",embed"`
}

// inputFields are the names of jsonInput's fields.
const inputFields = "key, value, headers, partition, timestamp, key_base64, value_base64, topic, offset"

// inputOptions accept what package encoding/json accepts, but without its separate pass that validates the text. They
// reject unknown fields in headers.
var inputOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false), jsonv2.RejectUnknownMembers(true))

// decode reads a line. It rejects a JSON object that is not a record, so that it is not sent with a null key and value.
func (j *jsonInput) decode(line []byte) error {
	if !utf8.Valid(line) {
		return errors.New("it is not in UTF-8")
	}
	err := jsonv2.Unmarshal(line, j, inputOptions)
	if _, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("%w: each line must be one JSON object (jq -c prints that format)", err)
	}
	switch {
	case len(j.Unknown) > 0:
		names := slices.Sorted(maps.Keys(j.Unknown))
		for i, name := range names {
			names[i] = strconv.Quote(name)
		}
		return fmt.Errorf("unknown fields %s: the fields are %s; --input lines takes a line as the value", strings.Join(names, ", "), inputFields)
	case err == nil && j.Key == nil && j.Value == nil && j.KeyBase64 == nil && j.ValueBase64 == nil && j.Headers == nil:
		return errors.New("it has neither a key nor a value; a null value must be explicit")
	}
	return err
}

// parseJSON parses a line. It ignores the topic and the offset, because the record is written to a new location.
func parseJSON(line []byte) (*kgo.Record, error) {
	var j jsonInput
	if err := j.decode(line); err != nil {
		return nil, fmt.Errorf("not a record: %w", err)
	}
	r := &kgo.Record{Partition: -1}
	var err error
	if r.Key, err = bytesOf("key", j.Key, j.KeyBase64); err != nil {
		return nil, err
	}
	if r.Value, err = bytesOf("value", j.Value, j.ValueBase64); err != nil {
		return nil, err
	}
	if j.Partition != nil {
		r.Partition = *j.Partition
	}
	if j.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*j.Timestamp)
	}
	for _, h := range j.Headers {
		value, err := bytesOf("value of header "+h.Name, h.Value, h.ValueBase64)
		if err != nil {
			return nil, err
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Name, Value: value})
	}
	return r, nil
}

// bytesOf returns the bytes of a key or value. A JSON string is unquoted, and other JSON is returned as it is. If text
// is null or absent, the result is raw, which comes from the corresponding Base64 field.
func bytesOf(name string, text jsontext.Value, raw []byte) ([]byte, error) {
	switch {
	case text == nil || string(text) == "null":
		return raw, nil
	case raw != nil:
		return nil, fmt.Errorf("not a record: the %s is given twice, as text and as base64", name)
	case text[0] != '"':
		return text, nil
	}
	// The decoder has validated the string. The only error left is half of a surrogate pair, which becomes U+FFFD.
	unquoted, _ := jsontext.AppendUnquote(make([]byte, 0, len(text)), text)
	return unquoted, nil
}

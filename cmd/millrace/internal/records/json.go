// SPDX-License-Identifier: Apache-2.0

package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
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
	Topic       any             `json:"topic"`
	Partition   *int32          `json:"partition"`
	Offset      any             `json:"offset"`
	Timestamp   *int64          `json:"timestamp"` // ms
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
	Headers     []struct {
		Name        string          `json:"name"`
		Value       json.RawMessage `json:"value"`
		ValueBase64 []byte          `json:"value_base64"`
	} `json:"headers"`
}

// inputFields are the names of jsonInput's fields.
var inputFields = []string{"key", "value", "headers", "partition", "timestamp", "key_base64", "value_base64", "topic", "offset"}

// parseJSON parses a line. It ignores the topic and the offset, because the record is written to a new location.
func parseJSON(line []byte) (*kgo.Record, error) {
	if !utf8.Valid(line) {
		return nil, errors.New("not a record: it is not in UTF-8")
	}
	if err := checkFields(line); err != nil {
		return nil, fmt.Errorf("not a record: %w", err)
	}
	var j jsonInput
	dec := json.NewDecoder(bytes.NewReader(line))
	dec.DisallowUnknownFields() // catches unknown fields in headers
	if err := dec.Decode(&j); err != nil {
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

// checkFields rejects a JSON object that is not a record, so that it is not sent with a null key and value.
func checkFields(line []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(line, &fields); err != nil {
		if _, ok := errors.AsType[*json.SyntaxError](err); ok {
			return fmt.Errorf("%w: each line must be one JSON object (jq -c prints that format)", err)
		}
		return err
	}
	var unknown []string
	some := false
	for name := range fields {
		i := slices.IndexFunc(inputFields, func(known string) bool { return strings.EqualFold(name, known) })
		if i < 0 {
			unknown = append(unknown, strconv.Quote(name))
		}
		some = some || i >= 0 && !slices.Contains([]string{"partition", "timestamp", "topic", "offset"}, inputFields[i])
	}
	slices.Sort(unknown)
	switch {
	case len(unknown) > 0:
		return fmt.Errorf("unknown fields %s: the fields are %s; --input lines takes a line as the value",
			strings.Join(unknown, ", "), strings.Join(inputFields, ", "))
	case !some:
		return errors.New("it has neither a key nor a value; a null value must be explicit")
	}
	return nil
}

// bytesOf returns the bytes of a key or value. A JSON string is unquoted, and other JSON is returned as it is. If text
// is null or absent, the result is raw, which comes from the corresponding Base64 field.
func bytesOf(name string, text json.RawMessage, raw []byte) ([]byte, error) {
	switch {
	case text == nil || string(text) == "null":
		return raw, nil
	case raw != nil:
		return nil, fmt.Errorf("not a record: the %s is given twice, as text and as base64", name)
	case text[0] != '"':
		return text, nil
	}
	var s string
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, fmt.Errorf("not a record: %s: %w", name, err)
	}
	return []byte(s), nil
}

// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"mime"
	"strings"

	"github.com/millrace/millrace/internal/encoding/charset"
)

// maxItems limits the number of items in one HTTP body. Each item becomes a record.
const maxItems = 1_000_000

var errTooMany = fmt.Errorf("the body has more than %d records", maxItems)

// formatOf returns the format of a body, which is the configured option unless that is "auto". For "auto", the media
// type decides. If the media type is missing or uninformative, the body's first character decides.
func formatOf(option, contentType string, body []byte) string {
	media, _, _ := mime.ParseMediaType(contentType)
	switch {
	case option != "auto":
		return option
	case strings.HasSuffix(media, "ndjson"), strings.HasSuffix(media, "jsonl"), strings.HasSuffix(media, "jsonlines"):
		return "jsonl"
	case strings.HasSuffix(media, "json"):
		return "json"
	case strings.HasPrefix(media, "text/") && media != "text/xml":
		return "lines"
	case media != "" && media != "application/x-www-form-urlencoded": // curl sends this type for any data
		return "whole"
	}
	if kind := jsontext.Value(charset.Decode(body)).Kind(); kind == '{' || kind == '[' {
		return "json"
	}
	return "lines"
}

// split returns the items of a body. The items are subslices of body, and split may modify body.
func split(format string, body []byte) (items [][]byte, err error) {
	if format == "whole" && len(body) > 0 {
		return [][]byte{body}, nil
	}
	body = charset.Decode(body)
	if format == "json" || format == "jsonl" {
		return splitJSON(body, format == "json")
	}
	for line := range bytes.Lines(body) {
		if line = bytes.TrimRight(line, "\r\n"); len(line) == 0 {
			continue
		}
		if items = append(items, line); len(items) > maxItems {
			return nil, errTooMany
		}
	}
	return items, nil
}

// splitJSON returns the consecutive JSON values in body, each on one line. If the flag arrays is set, a top-level array
// is replaced by its elements.
func splitJSON(body []byte, arrays bool) (items [][]byte, err error) {
	d := jsontext.NewDecoder(bytes.NewReader(body), jsontext.AllowDuplicateNames(true))
	for len(items) <= maxItems {
		var value jsontext.Value
		if kind := d.PeekKind(); kind == ']' || kind == '[' && arrays && d.StackDepth() == 0 {
			_, err = d.ReadToken()
		} else if value, err = d.ReadValue(); err == nil {
			end := int(d.InputOffset())
			items = append(items, oneLine(body[end-len(value):end:end]))
		}
		if errors.Is(err, io.EOF) {
			return items, nil
		} else if err != nil {
			return nil, notJSON(err)
		}
	}
	return nil, errTooMany
}

func notJSON(err error) error {
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("the body is not JSON at byte %d: %w", e.ByteOffset, e.Err)
	}
	return fmt.Errorf("the body is not JSON: %w", err)
}

// oneLine compacts a valid JSON value in place if it has several lines.
func oneLine(value jsontext.Value) []byte {
	if bytes.ContainsAny(value, "\r\n") {
		_ = value.Compact() // it is valid
	}
	return value
}

// A finder looks up fields in JSON. It is reused, so that it allocates nothing.
type finder struct {
	input   bytes.Buffer
	decoder jsontext.Decoder
	name    []byte
}

// find returns the part of value at a dot-separated path, or nil. A name may itself contain dots, as in
// "@odata.nextLink".
func (f *finder) find(value []byte, path string) []byte {
	if path == "" {
		return nil
	}
	f.input = *bytes.NewBuffer(value)
	d := &f.decoder
	d.Reset(&f.input, jsontext.AllowDuplicateNames(true))
	if token, err := d.ReadToken(); err != nil || token.Kind() != '{' {
		return nil
	}
	for d.PeekKind() == '"' {
		quoted, err := d.ReadValue()
		if err != nil {
			return nil
		}
		f.name, _ = jsontext.AppendUnquote(f.name[:0], quoted) // the decoder has checked it
		n := len(f.name)
		begins := n <= len(path) && path[:n] == string(f.name)
		if begins && n < len(path) && path[n] == '.' && d.PeekKind() == '{' {
			path = path[n+1:]
			_, _ = d.ReadToken() // the brace
			continue
		}
		field, err := d.ReadValue()
		if err != nil {
			return nil
		}
		if end := int(d.InputOffset()); begins && n == len(path) {
			return value[end-len(field) : end : end]
		}
	}
	return nil
}

// text is like find, but unquotes a string and returns nil for null.
func (f *finder) text(value []byte, path string) []byte {
	field := f.find(value, path)
	switch kind := jsontext.Value(field).Kind(); {
	case kind == 'n':
		return nil
	case kind != '"':
		return field
	case bytes.IndexByte(field, '\\') < 0:
		return field[1 : len(field)-1]
	}
	text, _ := jsontext.AppendUnquote(nil, field) // the decoder has checked it
	return text
}

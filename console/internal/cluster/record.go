// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// A Record is a record of a topic.
type Record struct {
	Partition   int32          `json:"partition"`
	Offset      int64          `json:"offset"`
	Timestamp   int64          `json:"timestamp"`
	Key         jsontext.Value `json:"key"`
	KeyFormat   Format         `json:"keyFormat"`
	KeySchema   string         `json:"keySchema,omitzero"` // with the Format BySchema
	Window      *Window        `json:"window,omitzero"`
	Value       jsontext.Value `json:"value"`
	ValueFormat Format         `json:"valueFormat"`
	ValueSchema string         `json:"valueSchema,omitzero"`
	Headers     []Header       `json:"headers,omitzero"`
	Bytes       int            `json:"bytes"` // of key and value
	// Error says why the key or value could not be decoded with its serde or schema. Its format is then guessed.
	Error string `json:"error,omitzero"`
	// Replayed is true for a dead letter that has been replayed.
	Replayed bool `json:"replayed,omitzero"`
}

// A Header is a header of a Record.
type Header struct {
	Name  string         `json:"name"`
	Value jsontext.Value `json:"value"`
}

// A Window is the window or session in the key of a changelog record, in ms since the Unix epoch.
type Window struct {
	Start int64 `json:"start"`
	End   int64 `json:"end,omitzero"` // of a session
}

// A Format says how a key or value was converted to JSON.
type Format string

// The formats.
const (
	Null     Format = "null"    // the record has none
	BySerde  Format = "serde"   // decoded by the application's serde
	BySchema Format = "schema"  // decoded with the schema that the record names
	Guessed  Format = "guessed" // as JSON, text or Base64, whichever fits
	Omitted  Format = "omitted" // the record is too large
)

// Encodings are what an application knows about the records of a topic. The zero value means that it knows nothing.
type Encodings struct {
	Keys, Values serdecore.Text
	// Split is set for a changelog. It splits a record's key into the key of its row and the row's window, if any. ok is
	// false if the record is not a row.
	Split func(record []byte) (key []byte, _ *Window, ok bool)
}

// A view converts the records of one topic for one request.
type view struct {
	Encodings
	schemas *schemas
	asText  bool // keys, values and headers become strings that hold the exact text to show
}

// A datum is a decoded key, value or header.
type datum struct {
	src    []byte
	json   jsontext.Value
	format Format
	schema string
	err    error
}

// guess is the datum of bytes whose encoding is unknown.
func guess(src []byte) datum {
	if src == nil {
		return datum{json: jsontext.Value("null"), format: Null}
	}
	v, _ := serdecore.Guess.ToJSON(src) // it never fails
	return datum{src: src, json: v, format: Guessed}
}

// text returns d as a person reads and types it. Guessed text is never reformatted, even if it is JSON.
func (d datum) text() string {
	if d.format == Guessed {
		invisible := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
		if utf8.Valid(d.src) && !bytes.ContainsFunc(d.src, invisible) {
			return string(d.src)
		}
		text, _ := json.Marshal(map[string][]byte{"$bytes": d.src}) // marshaling bytes cannot fail
		return string(text)
	}
	if text, err := jsontext.AppendUnquote(nil, d.json); err == nil {
		return string(text)
	}
	return string(d.json)
}

// shown returns d as it goes into a response.
func (v *view) shown(d datum) jsontext.Value {
	if !v.asText || d.format == Null {
		return d.json
	}
	quoted, _ := jsontext.AppendQuote(nil, d.text()) // the text is valid UTF-8
	return quoted
}

// row returns the key and window of the row that r holds. own is false if the application's serdes do not apply to r.
func (v *view) row(r *kgo.Record) (key []byte, _ *Window, own bool) {
	if v.Split == nil {
		return r.Key, nil, true
	}
	if key, window, ok := v.Split(r.Key); ok {
		return key, window, true
	}
	return r.Key, nil, false
}

func (v *view) key(ctx context.Context, r *kgo.Record) datum {
	key, _, own := v.row(r)
	if !own {
		return guess(key)
	}
	return v.decode(ctx, v.Keys, key, lastHeader(r, schemabinding.KeyHeader), r.Topic+"-key")
}

func (v *view) value(ctx context.Context, r *kgo.Record) datum {
	if _, _, own := v.row(r); !own {
		return guess(r.Value)
	}
	return v.decode(ctx, v.Values, r.Value, lastHeader(r, schemabinding.ValueHeader), r.Topic+"-value")
}

// lastHeader returns the value of the last header with the given name, or nil.
func lastHeader(r *kgo.Record, name string) []byte {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}

// decode decodes src with the application's serde, or else with the schema that it names, or else by guessing. header
// is the record header that names the schema, or nil.
func (v *view) decode(ctx context.Context, own serdecore.Text, src, header []byte, subject string) datum {
	if src == nil {
		return guess(nil)
	}
	whole := src
	if header != nil {
		whole = slices.Concat(header, src)
	}
	if !own.Valid() {
		return v.bySchema(ctx, src, whole, subject)
	}
	text, why := own.ToJSON(src)
	err := why
	if err != nil && header != nil {
		text, err = own.ToJSON(whole)
	}
	if err != nil {
		d := v.bySchema(ctx, src, whole, subject)
		d.err = why
		return d
	}
	if _, named := schemaOf(whole); named && passesThrough(src, text) { // as a serde of bytes does: the schema says more
		if d := v.bySchema(ctx, src, whole, subject); d.format == BySchema {
			return d
		}
	}
	return datum{src: src, json: text, format: BySerde}
}

// passesThrough reports whether text, which a serde made of src, is no more than those bytes.
func passesThrough(src []byte, text jsontext.Value) bool {
	plain, err := jsontext.AppendUnquote(nil, text)
	return err == nil && bytes.Equal(plain, src) || bytes.HasPrefix(text, []byte(`{"$bytes":`))
}

// schemaOf returns the id at the start of src. No schema has the id 0, with which small binary integers begin.
func schemaOf(src []byte) (schemaclient.ID, bool) {
	id, _, ok := schemaclient.Split(src)
	number, numbered := id.Number()
	return id, ok && (!numbered || number > 0)
}

// bySchema decodes whole, which is src after its schema header if it has one. It guesses if that fails.
func (v *view) bySchema(ctx context.Context, src, whole []byte, subject string) datum {
	if _, ok := schemaOf(whole); !ok {
		return guess(src)
	}
	id, payload, _ := schemaclient.Split(whole)
	text, err := v.schemas.decode(ctx, id, subject, payload)
	if err != nil {
		d := guess(src)
		d.err = fmt.Errorf("it seems to have %v: %w", id, err)
		return d
	}
	return datum{src: src, json: text, format: BySchema, schema: id.String()}
}

// show converts a record to its JSON form.
func (v *view) show(ctx context.Context, r *kgo.Record) Record {
	out := Record{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Bytes: len(r.Key) + len(r.Value)}
	if bytesOf(r) > maxKept {
		out.Key, out.Value, out.KeyFormat, out.ValueFormat = jsontext.Value("null"), jsontext.Value("null"), Omitted, Omitted
		out.Error = fmt.Sprintf("the record has more than %d MiB, and is not shown", maxKept>>20)
		return out
	}
	key, value := v.key(ctx, r), v.value(ctx, r)
	out.Key, out.KeyFormat, out.KeySchema = v.shown(key), key.format, key.schema
	out.Value, out.ValueFormat, out.ValueSchema = v.shown(value), value.format, value.schema
	_, out.Window, _ = v.row(r)
	if err := errors.Join(undecoded("key", key.err), undecoded("value", value.err)); err != nil {
		out.Error = strings.ToValidUTF8(err.Error(), "\uFFFD")
	}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, Header{strings.ToValidUTF8(h.Key, "\uFFFD"), v.shown(guess(h.Value))})
	}
	return out
}

func undecoded(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("decode the %s: %w", what, err)
}

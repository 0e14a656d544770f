// SPDX-License-Identifier: Apache-2.0

package retryqueue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A row is a record that waits for a retry. docs/reference/store.md describes its format.
type row struct {
	due    int64     // wall-clock time in ms
	tries  int64     // number of failed attempts
	record plan.Raw  // the operator's input
	topic  string    // of source
	source *plan.Raw // the record that was consumed; nil if a timer or a commit produced the input
}

// The ways in which a row stores its source record.
const (
	noSource   = iota
	sameSource // only topic and offset; the rest equals the operator's input
	ownSource
)

var errRow = fmt.Errorf("record that waits for a retry: %w", statestore.ErrDamaged)

// rows returns the serde of the store's values. Its name includes the names of the input's key and value encodings, so
// that the store detects a change of either.
func rows(keys, values string) serde.Serde[[]byte] {
	s := serde.Bytes
	s.Name = fmt.Sprintf("retry(%s,%s)", keys, values)
	return s
}

func (r *row) sourceKind() byte {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	switch a, b := r.source, &r.record; {
	case a == nil:
		return noSource
	case a.Timestamp == b.Timestamp && same(a.Key, b.Key) && same(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers, b.Headers, func(x, y plan.Header) bool { return x.Key == y.Key && same(x.Value, y.Value) }):
		return sameSource
	}
	return ownSource
}

// size returns an upper bound of the encoded length, which holds for any later values of r.due and r.tries.
func (r *row) size() int {
	n := 4*binary.MaxVarintLen64 + len(r.topic) + recordSize(&r.record)
	if r.sourceKind() == ownSource {
		n += recordSize(r.source)
	}
	return n
}

func recordSize(r *plan.Raw) int {
	n := binary.MaxVarintLen64 + 3*binary.MaxVarintLen32 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += 2*binary.MaxVarintLen32 + len(h.Key) + len(h.Value)
	}
	return n
}

func (r *row) encode() []byte {
	kind := r.sourceKind()
	b := binary.AppendVarint(binary.AppendVarint(make([]byte, 0, r.size()), r.due), r.tries)
	b = append(appendRecord(b, &r.record), kind)
	if kind != noSource {
		b = binary.AppendVarint(rowcodec.AppendBytes(b, []byte(r.topic), true), r.source.Offset)
	}
	if kind == ownSource {
		b = appendRecord(b, r.source)
	}
	return b
}

func appendRecord(b []byte, r *plan.Raw) []byte {
	b = rowcodec.AppendHeaders(binary.AppendVarint(b, r.Timestamp), r.Headers)
	return rowcodec.AppendBytes(rowcodec.AppendBytes(b, r.Key, r.Key != nil), r.Value, r.Value != nil)
}

// decodeRow returns a row whose keys and values are parts of b.
func decodeRow(b []byte) (row, error) {
	c := &rowcodec.Reader{Rest: b, Damaged: errRow}
	r := row{due: c.Varint(), tries: c.Varint(), record: readRecord(c)}
	kind := c.Uvarint()
	if kind != noSource {
		topic, _ := c.Bytes()
		offset, source := c.Varint(), r.record
		if kind == ownSource {
			source = readRecord(c)
		}
		source.Offset, r.topic, r.source = offset, string(topic), &source
	}
	if c.Err != nil || len(c.Rest) > 0 || kind > ownSource || r.tries < 0 {
		return row{}, errRow
	}
	return r, nil
}

// KeyOf returns the key by which the record in a changelog row was partitioned. It returns false if the row is damaged.
func KeyOf(change *plan.Raw) ([]byte, bool) {
	r, err := decodeRow(change.Value)
	if r.source != nil {
		return r.source.Key, true
	}
	return r.record.Key, err == nil
}

func readRecord(c *rowcodec.Reader) plan.Raw {
	r := plan.Raw{Timestamp: c.Varint(), Headers: c.Headers()}
	r.Key, _ = c.Bytes()
	r.Value, _ = c.Bytes()
	return r
}

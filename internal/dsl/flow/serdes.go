// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"

	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// KeySerde returns the serde of s's keys for stores and internal topics. If none was set, it is found by type. A type
// without a serde is a topology error. The string what says in that error which store or topic needs the serde.
func (s Stream) KeySerde(what string) serdecore.Untyped {
	Check(s.T, storeformat.CheckKeys(s.Keys.Name))
	return forInternalUse(s.T, find(s.T, s.Keys, s.Key, true, what), true)
}

// ValueSerde is KeySerde for the values of s.
func (s Stream) ValueSerde(what string) serdecore.Untyped {
	return Values(s.T, s.Values, s.Value, what)
}

// Values returns a value serde for stores and internal topics: the serde known if it is valid, and otherwise the
// default for the type.
func Values(t *processor.Topology, known serdecore.Untyped, of *statestore.Type, what string) serdecore.Untyped {
	values := HashedValues(t, known, of, what)
	if values.Err == nil {
		if values = values.Lossless(); values.Err != nil {
			plan.GraphOf(t).Fail(plan.Site(), "%s: value: %w", what, values.Err)
		}
	}
	plan.GraphOf(t).Encodes(values.Encoding())
	return values
}

// HashedValues is [Values] for bytes that are only hashed, so the serde need not be lossless.
func HashedValues(t *processor.Topology, known serdecore.Untyped, of *statestore.Type, what string) serdecore.Untyped {
	return forInternalUse(t, find(t, known, of, false, what).Stored(), false)
}

// TopicSerdes returns the key and value serdes for records that leave the application.
func (s Stream) TopicSerdes(what string) (keys, values serdecore.Untyped) {
	Check(s.T, storeformat.CheckKeys(s.Keys.Name))
	keys, values = find(s.T, s.Keys, s.Key, true, what), find(s.T, s.Values, s.Value, false, what).Plain()
	if s.Values.Err == nil { // otherwise it has been reported
		Check(s.T, values.Err)
	}
	return keys, values
}

func find(t *processor.Topology, known serdecore.Untyped, of *statestore.Type, key bool, what string) serdecore.Untyped {
	s, err, part := known, known.Err, "value"
	if err == nil && !known.Valid() {
		s, err = serdecore.Find(of.Type, key)
	}
	if key {
		part = "key"
	}
	if err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "%s: %s: %w", what, part, err)
	}
	s.Type = of.Type
	return s
}

// forInternalUse returns the variant of s for stores and internal topics.
func forInternalUse(t *processor.Topology, s serdecore.Untyped, key bool) serdecore.Untyped {
	if s.Err == nil {
		s = s.Kept(plan.GraphOf(t).Schemas, key)
		Check(t, s.Err)
	}
	return s
}

// Nulls returns a serde whose IsNull recognizes the null values of s.
func (s Stream) Nulls() serdecore.Untyped {
	if s.Values.Valid() {
		return s.Values
	}
	byType, _ := serdecore.Find(s.Value.Type, false) // a type without a serde has no null
	return byType
}

// NullTest returns the IsNull of s, or nil if its type has no null.
func NullTest(s serdecore.Untyped) func(p any) bool {
	if !s.Nullable() {
		return nil
	}
	return s.IsNull
}

// textOf returns how values of s are displayed. For topic.NoKey, the format is guessed from the bytes.
func textOf(s serdecore.Untyped) serdecore.Text {
	if s.Type == serdecore.TypeOf[topic.NoKey]() {
		return serdecore.Guess
	}
	return s.Text()
}

// An Encoder encodes into a buffer of its own.
type Encoder struct {
	serde serdecore.Untyped
	plain bool   // a value is its bytes
	what  string // "key" or "value", for errors
	buf   []byte
}

// NewEncoder returns an Encoder. what is "key" or "value".
func NewEncoder(s serdecore.Untyped, what string) *Encoder {
	return &Encoder{serde: s, plain: s.Traits().AppendsVerbatim, what: what}
}

// Encode returns the bytes of *p, which are valid until the next call. It returns nil for a null value and for a nil p.
func (e *Encoder) Encode(p any) ([]byte, error) {
	switch {
	case p == nil || e.serde.IsNull(p):
		return nil, nil
	case e.plain:
		return rawbytes.BytesAt(p), nil
	}
	b, err := e.serde.Append(e.buf[:0], p)
	if err != nil {
		return nil, fmt.Errorf("encode the %s: %w", e.what, err)
	}
	if b == nil {
		b = []byte{} // empty, not null
	}
	if cap(b) > cap(e.buf) {
		e.buf = b
	}
	return b, nil
}

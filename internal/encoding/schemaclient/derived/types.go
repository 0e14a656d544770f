// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"bytes"
	"encoding/base64"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// A Kind is a type without its parameters.
type Kind string

// The kinds. Bytes and all kinds after it are strings in JSON.
const (
	Bool      Kind = "bool"
	Long      Kind = "long"
	Double    Kind = "double"
	Decimal   Kind = "decimal" // with a fixed scale
	Digits    Kind = "digits"  // any number, as it is written
	Object    Kind = "object"
	List      Kind = "list" // an array of one or more objects
	Verbatim  Kind = "json" // any other array, as it is written
	Bytes     Kind = "bytes"
	Date      Kind = "date"
	Time      Kind = "time"
	Timestamp Kind = "timestamp"
	Instant   Kind = "instant"
	Text      Kind = "text"
)

// A Type is one type of a field.
type Type struct {
	Kind             Kind
	Precision, Scale int // of a Decimal
}

// Hints describe the fields of an object independently of their values.
type Hints struct {
	// Declared is true if the schema should include the fields even before any object has them.
	Declared bool

	names  []string
	byName map[string]Hint
}

// A Hint is the usual type of a field. A value that this type cannot represent exactly gets another type.
type Hint struct {
	Type
	Fields *Hints // of an Object or a List
	// Placeholder is written in place of an absent field, if the field's type can hold it. It is for other programs,
	// which do not know that the record lists its absent fields (see absentField).
	Placeholder jsondoc.Value
}

// Add adds the hint for a field.
func (h *Hints) Add(name string, hint Hint) {
	if h.byName == nil {
		h.byName = map[string]Hint{}
	}
	h.names, h.byName[name] = append(h.names, name), hint
}

// Of returns the hint for a field, or the zero one. h may be nil.
func (h *Hints) Of(name string) Hint {
	if h == nil {
		return Hint{}
	}
	return h.byName[name]
}

// maxDepth is the nesting depth from which objects are kept as text. Registries limit the nesting of Protobuf messages
// to 31.
const maxDepth = 16

// typeOf returns the best type that holds v, which is not null.
func typeOf(v jsondoc.Value, hint Type, depth int) Type {
	switch kind := v.Kind(); {
	case hint.holds(v):
		return hint
	case kind == jsondoc.KindBool:
		return Type{Kind: Bool}
	case kind == jsondoc.KindString:
		return Type{Kind: Text}
	case Type{Kind: Long}.holds(v):
		return Type{Kind: Long}
	case kind == jsondoc.KindNumber:
		return Type{Kind: Digits}
	case depth < maxDepth && kind == jsondoc.KindObject:
		return Type{Kind: Object}
	case depth < maxDepth && allObjects(v.Elements()):
		return Type{Kind: List}
	}
	return Type{Kind: Verbatim}
}

func allObjects(values []jsondoc.Value) bool {
	for _, v := range values {
		if v.Kind() != jsondoc.KindObject {
			return false
		}
	}
	return len(values) > 0
}

// general returns the type that holds all numbers if t is a number type, or all strings if t is a string type.
func (t Type) general() Type {
	switch t.Kind {
	case Long, Double, Decimal:
		return Type{Kind: Digits}
	case Bytes, Date, Time, Timestamp, Instant:
		return Type{Kind: Text}
	default:
		return t
	}
}

// holds reports whether t is a number or string type that can represent v without loss.
func (t Type) holds(v jsondoc.Value) bool {
	if kind, general := v.Kind(), t.general().Kind; (kind != jsondoc.KindNumber || general != Digits) && (kind != jsondoc.KindString || general != Text) {
		return false
	}
	switch t.Kind {
	case Long:
		_, err := strconv.ParseInt(string(v), 10, 64)
		return err == nil && string(v) != "-0"
	case Double:
		_, err := strconv.ParseFloat(string(v), 64)
		return err == nil
	case Decimal:
		whole, fraction, _ := bytes.Cut(v, []byte("."))
		return !bytes.ContainsAny(v, "eE") && len(fraction) == t.Scale && len(bytes.TrimLeft(whole, "-0")) <= t.Precision-t.Scale
	case Bytes:
		return base64.StdEncoding.EncodeToString(bytesOf(v)) == string(v.Text())
	case Date, Time, Timestamp, Instant:
		_, ok := t.Kind.sinceEpoch(v)
		return ok
	default:
		return true
	}
}

func bytesOf(v jsondoc.Value) []byte {
	data, _ := base64.StdEncoding.AppendDecode(nil, v.Text()) // holds has checked it
	return data
}

var layouts = map[Kind]string{
	Date: time.DateOnly, Time: time.TimeOnly, Timestamp: "2006-01-02T15:04:05", Instant: "2006-01-02T15:04:05Z",
}

// sinceEpoch returns a date in days and the other time kinds in microseconds. It reports whether the result is exact.
func (k Kind) sinceEpoch(v jsondoc.Value) (int64, bool) {
	t, err := time.Parse(layouts[k], string(v.Text()))
	exact := err == nil && t.Nanosecond()%1000 == 0
	switch k {
	case Date:
		return t.Unix() / (24 * 60 * 60), exact
	case Time:
		return t.AddDate(1970, 0, 0).UnixMicro(), exact
	default:
		return t.UnixMicro(), exact
	}
}

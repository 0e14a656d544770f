// SPDX-License-Identifier: Apache-2.0

package application

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"strconv"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/encoding/jsonfields"
	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A Shape describes the rows of a store as the API shows them, so that a client can present them as a table.
type Shape struct {
	Key       KeyShape           `json:"key,omitzero"`
	ValueType jsonfields.Type    `json:"valueType,omitzero"`
	Fields    []jsonfields.Field `json:"fields,omitempty"`
	// WindowSize is the length of every window, in ms. It is 0 if their lengths differ.
	WindowSize int64 `json:"windowSize,omitzero"`
}

// A KeyShape describes the keys of a store, and which selections by key are complete.
type KeyShape struct {
	Type jsonfields.Type `json:"type"`
	// Exact means that the key of a row, as the API shows it, selects that row.
	Exact bool `json:"exact,omitzero"`
	// Ordered means that ranges and scans follow the natural order: integers by value, strings by their bytes.
	Ordered bool `json:"ordered,omitzero"`
	// Routed means that all rows of a key are in one partition. Otherwise only a range reads every partition.
	Routed bool `json:"routed,omitzero"`
}

// shapeOf returns the shape of a store of sub.
func (s *Stores) shapeOf(sub *plan.Sub, def *plan.Store, global bool) Shape {
	known, ok := s.shapes.Load(def)
	if !ok {
		known, _ = s.shapes.LoadOrStore(def, shapeOfTypes(def))
	}
	shape := known.(Shape)
	tasks, err := instance.Of(s.app).Engine.Tasks(sub)
	shape.Key.Routed = global || err == nil && (tasks.Partitions == 1 || tasks.Ours && sub.Home(def).Exact)
	return shape
}

// shapeOfTypes returns the part of a shape that does not change, or the zero Shape if the store can't be queried.
func shapeOfTypes(def *plan.Store) (shape Shape) {
	codec, ok := def.Empty().(statestore.Readable)
	if !ok {
		return shape
	}
	keys, values := codec.Texts()
	if def.Shown != nil {
		keys, values = def.Shown.Keys, def.Shown.Values
	}
	shape.Key = KeyShape{Type: jsonfields.TypeOf(typeOf(keys)), Exact: jsonfields.RoundTrips(typeOf(keys))}
	shape.Key.Ordered = shape.Key.Exact && def.Shown == nil && inNaturalOrder(keys, shape.Key.Type)
	shape.ValueType, shape.Fields = jsonfields.TypeOf(typeOf(values)), jsonfields.Of(typeOf(values))
	if w, ok := codec.(interface {
		Options() statestore.WindowOptions
	}); ok && !windowspec.Time(w.Options().Calendar).IsCalendar() {
		shape.WindowSize = w.Options().Size
	}
	return shape
}

// typeOf returns the Go type that a Text shows, or the empty interface if that is unknown.
func typeOf(text serdecore.Text) reflect.Type {
	if versions := text.Encoding(); len(versions) > 0 && versions[len(versions)-1].Type != nil {
		return versions[len(versions)-1].Type
	}
	return reflect.TypeFor[any]()
}

// inNaturalOrder reports whether keys are strings that are stored as they are, or integers that are stored in
// big-endian order. It encodes samples, because a program's own serde may have any name.
func inNaturalOrder(keys serdecore.Text, t jsonfields.Type) bool {
	switch t {
	case jsonfields.String:
		const sample = " aZ\x00\u00e9\xff"
		encoded, err := keys.FromText(sample)
		return err == nil && string(encoded) == sample
	case jsonfields.Integer, jsonfields.Unsigned:
		for _, n := range []int64{1, 127, 258, -2} {
			encoded, err := keys.FromText(strconv.FormatInt(n, 10))
			if err != nil && (n < 0 || n > 127) { // outside the type's range
				continue
			}
			whole := binary.BigEndian.AppendUint64(nil, uint64(n))
			if err != nil || len(encoded) != int(nullable.Present(typeOf(keys)).Size()) || !bytes.HasSuffix(whole, encoded) {
				return false
			}
		}
		return true
	default:
		return false
	}
}

// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"slices"

	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// A JSONOption changes how [JSON] decodes.
type JSONOption int

// OnlyKnownFields rejects a record that has a field which the Go type lacks. By default such fields are ignored.
const OnlyKnownFields JSONOption = 1

// JSON returns a serde that encodes T as JSON. It follows package encoding/json, including `json` tags and the marshaling
// methods of T, except where that package would silently change a value:
//
//   - A number in an any is decoded as a [json.Number], so integers above 2^53 stay exact.
//   - Invalid UTF-8, an array of the wrong length, and a null for a T that cannot represent null are errors.
//   - The characters <, > and & are not escaped.
//
// Unknown fields are ignored. To reject them, pass [OnlyKnownFields]. To keep them, give T a field of type map[string]any
// with the tag `json:",embed"`.
//
// An absent opt.V and a nil pointer are encoded as a Kafka null, that is, a tombstone. The JSON text null decodes to the same
// values.
//
// If JSON cannot represent T, the Err field of the result has the reason.
//
// [json.Number]: https://pkg.go.dev/encoding/json#Number
func JSON[T any](options ...JSONOption) Serde[T] {
	return restore[T](jsonOf(serdecore.TypeOf[T](), options))
}

func jsonOf(t serdecore.Type, options []JSONOption) serdecore.Untyped {
	return serdecore.JSONOf(t, slices.Contains(options, OnlyKnownFields))
}

// JSONKey is like [ForKey], but encodes structs and arrays as JSON. A struct is an object with its fields in order, and no
// field may be omitted. Times are encoded and decoded in UTC, so one instant is one key in every zone.
func JSONKey[T any]() (Serde[T], error) {
	u, err := serdecore.JSONKeyOf(serdecore.TypeOf[T]())
	return restore[T](u), err
}

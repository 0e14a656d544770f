// SPDX-License-Identifier: Apache-2.0

package verbatim

import (
	"bytes"
	"reflect"

	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/serde"
)

// Borrow is the Decode of a serde whose users know that its values are valid only as long as its input.
func Borrow(src []byte) ([]byte, error) { return src, nil }

func borrows(decode any) bool {
	return reflect.ValueOf(decode).Pointer() == reflect.ValueOf(Borrow).Pointer()
}

// Guarded returns s for bytes whose memory is used again. If s decodes a value that points into its input, the result
// gives it a copy to keep.
func Guarded[T any](s serde.Serde[T]) serde.Serde[T] {
	decode := s.Decode
	if decode == nil || pointers.None[T]() || Decodes(s) || serde.Copies(s) || borrows(decode) {
		return s
	}
	offsets, visible := pointers.Of[T]()
	s.Decode = func(src []byte) (T, error) {
		if visible {
			if v, err := decode(src); err == nil && !offsets.Into(&v, src) {
				return v, nil
			}
		}
		return decode(bytes.Clone(src))
	}
	return s
}

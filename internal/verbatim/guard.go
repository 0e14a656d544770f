// SPDX-License-Identifier: Apache-2.0

package verbatim

import (
	"bytes"

	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/serde"
)

// Guarded returns s for bytes whose memory is used again. If s decodes a value that points into its input, the result
// gives it a copy to keep.
func Guarded[T any](s serde.Serde[T]) serde.Serde[T] {
	decode, traits := s.Decode, serde.TraitsOf(s)
	if decode == nil || pointers.None[T]() || traits.Copies || traits.Borrows {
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

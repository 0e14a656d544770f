// SPDX-License-Identifier: Apache-2.0

package rawbytes

import (
	"bytes"

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/sys/pointers"
)

// Guarded returns a version of s.Decode that is safe for input buffers that will be reused. If the decoded value could
// point into the input, it decodes from a copy.
func Guarded(s serdecore.Untyped) func(p any, src []byte) error {
	if traits := s.Traits(); !s.Valid() || pointers.None(s.Type.Reflect()) || traits.Copies || traits.Borrows {
		return s.Decode
	}
	offsets, visible := pointers.Of(s.Type.Reflect())
	return func(p any, src []byte) error {
		if visible && s.Decode(p, src) == nil && !offsets.Into(p, src) {
			return nil
		}
		return s.Decode(p, bytes.Clone(src))
	}
}

// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"bytes"
	"testing"
)

func FuzzMark(f *testing.F) {
	f.Add([]byte("twenty-four bytes, these"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := marks.Decode(b); err == nil {
			if again, _ := marks.Encode(m); !bytes.Equal(again, b) {
				t.Errorf("%x comes back as %x", b, again)
			}
		}
	})
}

// SPDX-License-Identifier: Apache-2.0

package rowcodec

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/serde"
)

func FuzzRecords(f *testing.F) {
	f.Add([]byte("\x01\x01h\x03v\x03k\x05tea"))
	records := Records(serde.String, serde.String)
	f.Fuzz(func(t *testing.T, src []byte) {
		r, err := records.Decode(src)
		if err != nil {
			return
		}
		encoded, err := records.Append(nil, r)
		if err != nil {
			t.Fatal(err)
		}
		again, err := records.Decode(encoded)
		if diff := cmp.Diff(r, again); err != nil || diff != "" {
			t.Errorf("a record does not survive (%v):\n%s", err, diff)
		}
	})
}

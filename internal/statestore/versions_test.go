// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"testing"
	"time"

	"github.com/millrace/millrace/serde"
)

func FuzzEarlierValue(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x00\x00\x00\x07\x01tea"))
	f.Fuzz(func(t *testing.T, src []byte) {
		p, err := decodePast(src)
		if err != nil {
			return
		}
		if again, _ := appendPast(nil, p); !bytes.Equal(again, src) {
			t.Errorf("%q is written as %q", src, again)
		}
	})
}

func TestEarlierValuesAreShownWithTheirTime(t *testing.T) {
	_, values := (&pastStore{of: PastOf("prices", CodecOf(serde.String), CodecOf(serde.String), time.Hour)}).Texts()
	for row, want := range map[string]string{"\x01tea": `{"from":7,"value":"tea"}`, "\x00": `{"from":7,"value":null}`} {
		if got, err := values.ToJSON([]byte("\x00\x00\x00\x00\x00\x00\x00\x07" + row)); string(got) != want {
			t.Errorf("%q is shown as %s (%v), want %s", row, got, err, want)
		}
	}
}

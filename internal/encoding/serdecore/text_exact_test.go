// SPDX-License-Identifier: Apache-2.0

package serdecore_test

import (
	"bytes"
	"encoding/json/jsontext"
	"testing"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
)

// Any bytes survive ToExactJSON and FromJSON, and FromJSON does not panic for any JSON.
func FuzzExactJSON(f *testing.F) {
	for _, seed := range []string{"", "null", "\xff", `{"$bytes":"AA=="}`, `{"N":9007199254740993}`, "\x7f\xf8\x00\x00\x00\x00\x00\x01", "\x81\xa1N\x01"} {
		f.Add([]byte(seed))
	}
	type row struct{ N int64 }
	packed, err := serde.For[row]()
	if err != nil {
		f.Fatal(err)
	}
	texts := []serdecore.Text{
		serdeconv.Erase(serde.String).Text(), serdeconv.Erase(serde.Bytes).Text(), serdeconv.Erase(serde.Float64).Text(),
		serdeconv.Erase(packed).Text(), serdeconv.Erase(serde.JSON[map[string]string]()).Text(),
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		src = append([]byte{}, src...)
		for _, text := range texts {
			value := text.ToExactJSON(src, bytes.Equal)
			if back, err := text.FromJSON(value); err != nil || back == nil || !bytes.Equal(back, src) || !value.IsValid() {
				t.Errorf("%s: %q becomes %s, and then %q, %v", text.Encoding().Name(), src, value, back, err)
			}
			if jsontext.Value(src).IsValid() {
				_, _ = text.FromJSON(src)
			}
		}
	})
}

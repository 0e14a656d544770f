// SPDX-License-Identifier: Apache-2.0

package charset_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/millrace/millrace/internal/encoding/charset"
)

func TestOnlyAMarkChangesTheBytes(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "x": "x", "é": "é", "\ufeff": "", "\ufeffé": "é", "\xff\xfe\xe9\x00": "é", "\xfe\xff\x00\xe9": "é",
		"caf\xe9": "caf\xe9", "\xefx": "\xefx", "a\x00b\x00": "a\x00b\x00",
	} {
		if got := charset.Decode(in); got != want {
			t.Errorf("Decode(%q) = %q, want %q", in, got, want)
		}
		if got, err := io.ReadAll(charset.NewReader(iotest.OneByteReader(strings.NewReader(in)))); string(got) != want || err != nil {
			t.Errorf("NewReader(%q) reads %q, %v, want %q", in, got, err, want)
		}
	}
}

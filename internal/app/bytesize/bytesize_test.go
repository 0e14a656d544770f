// SPDX-License-Identifier: Apache-2.0

package bytesize_test

import (
	"testing"

	"github.com/millrace/millrace/internal/app/bytesize"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "1024": 1024, "7B": 7, "1e6": 1e6, "512M": 512 << 20, "512m": 512 << 20, "1Gi": 1 << 30, "2GiB": 2 << 30,
		"1.5KiB": 1536, "10MB": 1e7, "1kb": 1000, "1T": 1 << 40, "0.1K": 102,
	} {
		if got, err := bytesize.Parse(text); got != want || err != nil {
			t.Errorf("Parse(%q) = %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "M", "-1G", "1.5", "1X", "1MM", "1iB", "1 M", "NaN", "Inf", "9999999999T", "9223372036854775808"} {
		if got, err := bytesize.Parse(text); err == nil {
			t.Errorf("Parse(%q) = %d, want an error", text, got)
		}
	}
}

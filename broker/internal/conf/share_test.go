// SPDX-License-Identifier: Apache-2.0

package conf

import "testing"

func FuzzParseRewind(f *testing.F) {
	for _, s := range []string{"", "latest", "by_duration:P", "by_duration:P1DT2H3M4,5S", "by_duration:P99999999999999999999D"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if d, ok := parseRewind(s); d < Earliest || (d == Latest) != (!ok || s == "latest") {
			t.Errorf("parseRewind(%q) = %v, %v", s, d, ok)
		}
	})
}

// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"math"
	"strconv"
	"strings"
)

// ParseBytes reads a number of bytes, which may have a unit: "1048576", "1.5MiB", "10MB".
func ParseBytes(text string) (float64, error) {
	for unit, bytes := range map[string]float64{"kb": 1e3, "mb": 1e6, "gb": 1e9, "kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30} {
		if number, ok := strings.CutSuffix(strings.ToLower(text), unit); ok {
			n, err := strconv.ParseFloat(number, 64)
			return math.Round(n * bytes), err
		}
	}
	return strconv.ParseFloat(text, 64)
}

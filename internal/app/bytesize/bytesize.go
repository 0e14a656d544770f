// SPDX-License-Identifier: Apache-2.0

// Package bytesize parses byte sizes such as "512M" in flags and arguments.
package bytesize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// units holds the suffixes of GNU's tools, and Kubernetes' "Mi" style.
var units = map[string]float64{
	"": 1, "b": 1,
	"k": 1 << 10, "ki": 1 << 10, "kib": 1 << 10, "kb": 1e3,
	"m": 1 << 20, "mi": 1 << 20, "mib": 1 << 20, "mb": 1e6,
	"g": 1 << 30, "gi": 1 << 30, "gib": 1 << 30, "gb": 1e9,
	"t": 1 << 40, "ti": 1 << 40, "tib": 1 << 40, "tb": 1e12,
}

// Parse reads a size such as "1024", "512M" or "1.5GiB", in either case. M, Mi and MiB are 2^20 bytes, and MB is 10^6.
func Parse(text string) (int64, error) {
	lower := strings.ToLower(text)
	number := strings.TrimRight(lower, "kmgtib")
	unit, known := units[lower[len(number):]]
	n, err := strconv.ParseFloat(number, 64)
	bytes := math.Round(n * unit)
	if inRange := n >= 0 && bytes < 1<<63; err != nil || !known || !inRange || unit == 1 && bytes != n {
		return 0, fmt.Errorf("%q is not a size such as 512M", text)
	}
	return int64(bytes), nil
}

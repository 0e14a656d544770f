// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"fmt"
	"time"
)

// PerRecord converts a CPU time to microseconds per record.
func PerRecord(d time.Duration, records int) float64 {
	return float64(d.Microseconds()) / float64(records)
}

// Percentile returns the smallest of the sorted values that at least p percent of them do not exceed, or 0 if there
// are none.
func Percentile(sorted []time.Duration, p int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)*p+99)/100-1]
}

// Verdict states in Markdown whether a target is met.
func Verdict(met bool) string {
	if met {
		return "met"
	}
	return "**missed**"
}

// Figure formats a measured value with two decimals below 10, one below 100, and none above.
func Figure(x float64) string {
	switch {
	case x < 10:
		return fmt.Sprintf("%.2f", x)
	case x < 100:
		return fmt.Sprintf("%.1f", x)
	default:
		return fmt.Sprintf("%.0f", x)
	}
}

// SPDX-License-Identifier: Apache-2.0

// Package figures is what the program indexed reports to the benchmarks' driver.
package figures

// Figures are the results of one run, all in µs.
type Figures struct {
	// The CPU time of a write: of a new row, of a change that keeps the indexed value, and of one that changes it.
	Insert, Update, Move float64
	// The median and the 99th percentile of a lookup of 10 rows by the index, and the time of a scan for such rows.
	Lookup, SlowLookup, Scan float64
}

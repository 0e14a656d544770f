// SPDX-License-Identifier: Apache-2.0

// Package aggregates tests the DSL's aggregating operators with aggregates whose values share memory, and with sums
// that must be exact.
package aggregates

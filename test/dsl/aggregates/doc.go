// SPDX-License-Identifier: Apache-2.0

// Package aggregates tests aggregates that share memory, and exact sums, through the operators that hold them.
package aggregates

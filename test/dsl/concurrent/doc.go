// SPDX-License-Identifier: Apache-2.0

// Package concurrent tests the operators that call the user's functions on other goroutines.
package concurrent

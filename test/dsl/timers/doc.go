// SPDX-License-Identifier: Apache-2.0

// Package timers tests the timers by key of custom processors, and their reads of global tables.
package timers

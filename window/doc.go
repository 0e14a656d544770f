// SPDX-License-Identifier: Apache-2.0

// Package window defines time windows, sessions, count windows and join windows, and the keys of windowed tables. The
// operators that use them are in package kstream. Timestamps are milliseconds since the Unix epoch.
//
// Windows use event time. An operator's stream time is the highest timestamp of the records that have reached it. A
// window closes when stream time passes its end by the grace period. Records that arrive after that are late, and are
// dropped and counted. The default grace period is 2 s: see [DefaultGrace].
package window

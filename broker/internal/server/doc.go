// SPDX-License-Identifier: Apache-2.0

// Package server manages the broker's client connections. It reads requests as length-prefixed frames, passes them to a
// [Handler] one at a time, and sends the responses. It limits how much memory clients can use and how long a slow
// client can hold it.
package server

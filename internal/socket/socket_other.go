// SPDX-License-Identifier: Apache-2.0

//go:build !linux || race

package socket

import "net"

// Quick returns c. The race detector must see the system calls, because they order the goroutines of both ends.
func Quick(c net.Conn) net.Conn { return c }

// Quiet returns c, as [Quick] does.
func Quiet(c net.Conn) net.Conn { return c }

// WakeMonitor does nothing: the calls of package net wake it.
func WakeMonitor() {}

// Cork does nothing: each write is sent at once.
func Cork(net.Conn) {}

// Uncork does nothing, as [Cork] does.
func Uncork(net.Conn) {}

// WriteAll writes pieces with few system calls. It consumes them, like [net.Buffers.WriteTo].
func WriteAll(to net.Conn, pieces net.Buffers) (int64, error) { return pieces.WriteTo(to) }

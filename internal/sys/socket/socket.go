// SPDX-License-Identifier: Apache-2.0

// Package socket combines several writes to a TCP connection into full packets, because each short packet would wake
// the receiver.
package socket

import "net"

// TLSRecord is the maximum number of bytes that TLS writes with one system call. Unless the connection is corked, each
// call sends a packet.
const TLSRecord = 16 << 10

// Cork makes a TCP connection, or a TLS connection over one, send only full packets until [Uncork]. It works on Linux only.
func Cork(c net.Conn) { setCork(c, 1) }

// Uncork sends the bytes that [Cork] has held back.
func Uncork(c net.Conn) { setCork(c, 0) }

// WriteAll writes pieces in few packets. It consumes them, like [net.Buffers.WriteTo].
func WriteAll(to net.Conn, pieces net.Buffers) (int64, error) {
	_, writev := to.(*net.TCPConn)
	if !writev && (len(pieces) > 1 || len(pieces) == 1 && len(pieces[0]) > TLSRecord) {
		Cork(to)
		defer Uncork(to)
	}
	return pieces.WriteTo(to)
}

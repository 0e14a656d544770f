// SPDX-License-Identifier: Apache-2.0

//go:build !race

package socket

import (
	"net"

	"golang.org/x/sys/unix"
)

// Cork has a connection of this package, or one of TLS, send only full packets until [Uncork]. Each short one would wake
// the other end.
func Cork(c net.Conn) { setCork(c, 1) }

// Uncork sends the bytes that [Cork] has held back.
func Uncork(c net.Conn) { setCork(c, 0) }

// setCork ignores errors: if the connection is closed, the next write says so.
func setCork(c net.Conn, value int32) {
	set := func(fd uintptr) { setOption(fd, unix.IPPROTO_TCP, unix.TCP_CORK, value) }
	switch c := c.(type) {
	case *conn:
		_ = c.raw.Control(set)
	case interface{ NetConn() net.Conn }:
		if tcp, ok := c.NetConn().(*net.TCPConn); ok {
			if raw, err := tcp.SyscallConn(); err == nil {
				_ = raw.Control(set)
			}
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package socket

import (
	"net"
	"syscall"
)

// setCork sets the socket option TCP_CORK. It ignores errors: if the connection is closed, the next write reports that.
func setCork(c net.Conn, value int) {
	if tls, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = tls.NetConn()
	}
	tcp, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_CORK, value) })
	}
}

// SPDX-License-Identifier: Apache-2.0

package server

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

const canSendFile = true

// sendFile uses sendfile(2) to send f from offset, straight from the page cache. It blocks until least bytes are sent,
// and sends up to most if the socket buffer has space. It neither uses nor moves the file position, so concurrent sends
// from one file are safe. The connection's write deadline applies.
func sendFile(to *net.TCPConn, f *os.File, offset int64, least, most int) (sent int, err error) {
	out, err := to.SyscallConn()
	if err != nil {
		return 0, err
	}
	in, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	var serr, werr error
	err = in.Control(func(from uintptr) {
		werr = out.Write(func(fd uintptr) (done bool) {
			for sent < least {
				var m int
				m, serr = syscall.Sendfile(int(fd), int(from), &offset, most-sent)
				switch {
				case errors.Is(serr, syscall.EINTR):
				case errors.Is(serr, syscall.EAGAIN):
					serr = nil
					return false
				case serr != nil:
					return true
				case m == 0:
					serr = io.ErrUnexpectedEOF
					return true
				}
				sent += max(m, 0)
			}
			return true
		})
	})
	return sent, errors.Join(err, werr, serr)
}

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

// sendFile uses sendfile(2) to send f from offset, straight from the page cache. The last two arguments are the minimum
// and the maximum number of bytes: sendFile blocks until the minimum is sent, and sends more if the socket buffer has
// space. It does not touch the file position, so concurrent sends are safe. The write deadline applies.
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

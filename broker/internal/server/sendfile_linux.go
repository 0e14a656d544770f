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

// sendFile sends bytes of a file from an offset on by sendfile(2): from the page cache, through no memory of ours.
// It waits for the socket until least bytes are sent, and sends up to most if the socket has room. The file's own
// position is neither used nor moved, so that any number may send from it. The connection's write deadline holds.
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

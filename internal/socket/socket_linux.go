// SPDX-License-Identifier: Apache-2.0

//go:build !race

package socket

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// longRead is the length from which a reader sleeps until all of it has arrived.
	longRead = 96 << 10
	// longestCall bounds the bytes of a system call, for whose end a garbage collection may wait.
	longestCall = 1 << 20
)

// Quick returns c with the reads and writes of this package, if it is a TCP connection. All that c receives from now on
// must be frames of Kafka's protocol. One goroutine may read at a time, and one may write.
func Quick(c net.Conn) net.Conn { return wrap(c, false) }

// Quiet is [Quick] without waking the runtime's monitor for a new frame. If the process was idle, the work that the frame
// causes is not preempted before the next timer is due. So that work must be short, or begin with [WakeMonitor], or a timer must run.
func Quiet(c net.Conn) net.Conn { return wrap(c, true) }

func wrap(c net.Conn, quiet bool) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	q := &conn{Conn: c, raw: raw, quiet: quiet, mark: 1}
	q.in.try, q.out.try = q.tryRead, q.tryWrite
	return q
}

type conn struct {
	net.Conn
	raw     syscall.RawConn
	quiet   bool
	in, out call
	frames  frames // the reader's
	mark    int32  // SO_RCVLOWAT; the reader's
}

// A call is a Read or a Write.
type call struct {
	try   func(fd uintptr) (done bool)
	buf   []byte
	n     int
	errno syscall.Errno
}

func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	c.in.buf, c.in.n, c.in.errno = b[:min(len(b), longestCall)], 0, 0
	n, err := c.end(&c.in, "read", c.raw.Read(c.in.try))
	if c.frames.pass(b[:n]); n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

func (c *conn) tryRead(fd uintptr) (done bool) {
	if c.in.n, c.in.errno = transfer(syscall.SYS_READ, fd, c.in.buf); c.in.errno != syscall.EAGAIN {
		if !c.quiet {
			alertMonitor() // else nothing might preempt the work that the frame causes
		}
		return true
	}
	mark := int32(min(int64(len(c.in.buf)), c.frames.left))
	if mark < longRead || !marksWork() {
		mark = 1
	}
	if mark == c.mark {
		return false
	}
	// If enough bytes have arrived meanwhile, the kernel reports them when the mark is set.
	if setOption(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, mark) {
		c.mark = mark
	}
	return false
}

func setOption(fd, level, name uintptr, value int32) (ok bool) {
	_, _, errno := syscall.RawSyscall6(unix.SYS_SETSOCKOPT, fd, level, name, uintptr(unsafe.Pointer(&value)), unsafe.Sizeof(value), 0)
	return errno == 0
}

// marksWork reports whether the kernel is Linux 5 or later. Before 4.18 a mark above the receive buffer is never reached.
var marksWork = sync.OnceValue(func() bool {
	var name syscall.Utsname
	return syscall.Uname(&name) == nil && (name.Release[0] >= '5' || name.Release[1] != '.')
})

func (c *conn) Write(b []byte) (int, error) {
	c.out.buf, c.out.n, c.out.errno = b, 0, 0
	return c.end(&c.out, "write", c.raw.Write(c.out.try))
}

func (c *conn) tryWrite(fd uintptr) (done bool) {
	for w := &c.out; w.n < len(w.buf); {
		var n int
		if n, w.errno = transfer(syscall.SYS_WRITE, fd, w.buf[w.n:min(len(w.buf), w.n+longestCall)]); w.errno != 0 {
			return w.errno != syscall.EAGAIN
		}
		w.n += n
	}
	return true
}

// WriteAll writes pieces with few system calls. It consumes them, like [net.Buffers.WriteTo].
func WriteAll(to net.Conn, pieces net.Buffers) (int64, error) {
	c, ok := to.(*conn)
	if !ok {
		if len(pieces) > 1 || len(pieces) == 1 && len(pieces[0]) > TLSRecord {
			Cork(to)
			defer Uncork(to)
		}
		return pieces.WriteTo(to)
	}
	w := &c.out
	w.n, w.errno = 0, 0
	n, err := c.end(w, "writev", c.raw.Write(func(fd uintptr) (done bool) {
		var room [64]syscall.Iovec
		for some := gather(room[:0], pieces); len(some) > 0; some = gather(room[:0], pieces) {
			var n int
			if n, w.errno = transfer(syscall.SYS_WRITEV, fd, some); w.errno != 0 {
				return w.errno != syscall.EAGAIN
			}
			for w.n += n; n > 0 && n >= len(pieces[0]); pieces = pieces[1:] {
				n -= len(pieces[0])
			}
			if n > 0 {
				pieces[0] = pieces[0][n:]
			}
		}
		return true
	}))
	return int64(n), err
}

// gather fills the room of dst with the first pieces, up to longestCall bytes.
func gather(dst []syscall.Iovec, pieces net.Buffers) []syscall.Iovec {
	for left := longestCall; len(pieces) > 0 && left > 0 && len(dst) < cap(dst); pieces = pieces[1:] {
		if n := min(len(pieces[0]), left); n > 0 {
			dst, left = append(dst, syscall.Iovec{Base: &pieces[0][0]}), left-n
			dst[len(dst)-1].SetLen(n)
		}
	}
	return dst
}

// end returns the results of a call, with the errors of package net.
func (c *conn) end(k *call, op string, err error) (int, error) {
	k.buf = nil
	if wrapped, ok := err.(*net.OpError); ok { //nolint:errorlint // of the connection itself, which names another operation
		err = wrapped.Err
	} else if err == nil && k.errno != 0 {
		err = os.NewSyscallError(op, k.errno)
	}
	if err != nil {
		return k.n, &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return k.n, nil
}

// transfer reads or writes a socket that does not block. The runtime is not told of the call.
func transfer[T byte | syscall.Iovec](trap, fd uintptr, b []T) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		switch errno {
		case 0:
			return int(n), 0
		case syscall.EINTR:
		default:
			return 0, errno
		}
	}
}

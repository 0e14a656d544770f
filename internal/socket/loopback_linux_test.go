// SPDX-License-Identifier: Apache-2.0

package socket_test

import (
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/socket"
)

func congestionControl(t *testing.T, c syscall.RawConn) (name string) {
	t.Helper()
	var err error
	if cerr := c.Control(func(fd uintptr) { name, err = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION) }); cerr != nil || err != nil {
		t.Fatal(cerr, err)
	}
	return name
}

func rawOf(t *testing.T, c any, err error) syscall.RawConn {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func TestBothEndsOfALoopbackConnectionAreUnpaced(t *testing.T) {
	l, err := socket.Listen("tcp", "localhost:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, open := range []func() (net.Conn, error){
		func() (net.Conn, error) { return (&net.Dialer{Control: socket.Unpaced}).Dial("tcp", l.Addr().String()) },
		l.Accept,
	} {
		c, err := open()
		if got := congestionControl(t, rawOf(t, c, err)); got != "reno" {
			t.Errorf("the end at %s has %s", c.LocalAddr(), got)
		}
		t.Cleanup(func() { _ = c.Close() })
	}
}

func TestOtherAddressesKeepTheCongestionControlOfTheSystem(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	raw := rawOf(t, l, err)
	defer l.Close()
	want := congestionControl(t, raw)
	for _, address := range []string{":9092", "0.0.0.0:9092", "[::]:9092", "192.0.2.1:9092"} { // only read, never opened
		if err := socket.Unpaced("tcp", address, raw); err != nil {
			t.Fatal(err)
		}
		if got := congestionControl(t, raw); got != want {
			t.Errorf("%s has %s, the system %s", address, got, want)
		}
	}
}

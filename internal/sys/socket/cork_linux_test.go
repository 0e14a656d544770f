// SPDX-License-Identifier: Apache-2.0

package socket_test

import (
	"net"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/sys/socket"
)

// layered lies above a socket as TLS does. It notes for each write whether the socket is corked.
type layered struct {
	net.Conn
	t      *testing.T
	writes []bool
}

func (l *layered) NetConn() net.Conn { return l.Conn }

func (l *layered) Write(b []byte) (int, error) {
	l.writes = append(l.writes, l.corked())
	return len(b), nil
}

func (l *layered) corked() bool {
	raw, err := l.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		l.t.Fatal(err)
	}
	var value int
	var failed error
	if err := raw.Control(func(fd uintptr) {
		value, failed = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK)
	}); err != nil || failed != nil {
		l.t.Fatal(err, failed)
	}
	return value != 0
}

func TestSeveralRecordsOfTLSShareTheirPackets(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	tcp, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	for name, c := range map[string]struct {
		pieces net.Buffers
		corked []bool
	}{
		"one record":   {net.Buffers{make([]byte, socket.TLSRecord)}, []bool{false}},
		"a long piece": {net.Buffers{make([]byte, socket.TLSRecord+1)}, []bool{true}},
		"two pieces":   {net.Buffers{{1}, {2}}, []bool{true, true}},
	} {
		l := &layered{Conn: tcp, t: t}
		if _, err := socket.WriteAll(l, c.pieces); err != nil || !slices.Equal(l.writes, c.corked) || l.corked() {
			t.Errorf("%s: error %v; corked in the writes: %v, and after them: %v", name, err, l.writes, l.corked())
		}
	}
}

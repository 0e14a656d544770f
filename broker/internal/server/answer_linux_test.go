// SPDX-License-Identifier: Apache-2.0

package server

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/broker/internal/certs"
	"github.com/millrace/millrace/internal/sys/socket"
)

// A corkWatcher notes whether a socket is corked, before each write.
type corkWatcher struct {
	*net.TCPConn
	corked bool
}

func (w *corkWatcher) SetWriteDeadline(time.Time) error {
	raw, err := w.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) {
		on, _ := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK)
		w.corked = on == 1
	})
}

// On a socket that stayed corked, the end of each answer would wait for 200 ms.
func TestASocketIsCorkedOnlyWhileAnAnswerTakesSeveralWrites(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	w := &corkWatcher{TCPConn: nc.(*net.TCPConn)}
	c := &Conn{s: new(Server), nc: w}
	plain, secure, long := new(Listener), &Listener{TLS: new(certs.Store)}, make([]byte, socket.TLSRecord+1)
	for i, a := range []struct {
		listener *Listener
		buf      []byte
		pieces   []piece
		corked   bool
	}{
		{plain, []byte("ab"), []piece{{at: 1}}, true}, {plain, long, nil, false}, {secure, long, nil, true}, {secure, []byte("ab"), nil, false},
	} {
		c.Listener = a.listener
		if err := c.send(t.Context(), &Answer{Buf: a.buf, pieces: a.pieces}); err != nil || w.corked != a.corked {
			t.Errorf("answer %d: corked %v, error %v", i, w.corked, err)
		}
	}
}

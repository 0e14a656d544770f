// SPDX-License-Identifier: Apache-2.0

package socket_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/socket"
)

// pair returns both ends of a TCP connection. Their receive buffers have a fixed size, unless that is 0.
func pair(t *testing.T, buffer int) (near, far net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if far, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{near, far} {
		t.Cleanup(func() { _ = c.Close() })
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		if buffer > 0 {
			_ = c.(*net.TCPConn).SetReadBuffer(buffer)
		}
	}
	return socket.Quiet(near), socket.Quick(far)
}

// readFrame reads a frame into a buffer that may be much longer.
func readFrame(c net.Conn, buf []byte) ([]byte, error) {
	n, err := io.ReadAtLeast(c, buf, 4)
	if err != nil {
		return nil, err
	}
	size := 4 + int(binary.BigEndian.Uint32(buf))
	more, err := io.ReadAtLeast(c, buf[n:], size-n)
	return buf[:n+more], err
}

// Each frame is answered before the next is sent, so a reader that waits for too many bytes would wait for ever.
func TestLongAndShortFramesArriveInTurn(t *testing.T) {
	echoFrames(t, 0)
	echoFrames(t, 102400) // Kafka's stock size, which holds less than a reader waits for
}

func echoFrames(t *testing.T, buffer int) {
	t.Helper()
	const room = 10 << 20
	near, far := pair(t, buffer)
	sizes := []int{1, 9 << 20, 0, 96 << 10, 1, 96<<10 - 1, 1<<20 + 1, 300_000, 7, 3 << 20, 100}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		buf := make([]byte, room)
		for _, n := range sizes {
			frame, err := readFrame(far, buf)
			for part := range slices.Chunk(frame, 1+n/7) { // short ones byte by byte
				if err == nil {
					_, err = far.Write(part)
				}
			}
			if err != nil {
				t.Errorf("echo %d bytes: %v", n, err)
				return
			}
		}
	})
	data, buf := make([]byte, room), make([]byte, room)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for _, n := range sizes {
		binary.BigEndian.PutUint32(data, uint32(n))
		if _, err := near.Write(data[:4+n]); err != nil {
			t.Fatal(err)
		}
		if got, err := readFrame(near, buf); err != nil || !bytes.Equal(got, data[:4+n]) {
			t.Fatalf("%d bytes did not come back: %v", n, err)
		}
	}
}

func TestALongFrameEndsWithItsConnection(t *testing.T) {
	near, far := pair(t, 0)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		_, _ = far.Write([]byte{0, 8, 0, 0, 'a'})
		_ = far.Close()
	})
	if got, err := readFrame(near, make([]byte, 1<<20)); len(got) != 5 || !errors.Is(err, io.EOF) {
		t.Errorf("read %d bytes, %v; want 5 and the end", len(got), err)
	}
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	near, _ := pair(t, 0)
	_ = near.SetDeadline(time.Now().Add(10 * time.Millisecond))
	n, err := near.Write(make([]byte, 64<<20)) // nobody reads
	if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "write" || !op.Timeout() || n == 64<<20 {
		t.Errorf("a write beyond its deadline took %d bytes, %v", n, err)
	}
	if _, err := near.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a read beyond its deadline: %v", err)
	}
	_ = near.Close()
	if _, err := near.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read after Close: %v", err)
	}
}

func TestPiecesArriveInOrderThroughAShortBuffer(t *testing.T) {
	near, far := pair(t, 64<<10)
	data := make([]byte, 24<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	binary.BigEndian.PutUint32(data, uint32(len(data)-4))
	pieces := slices.Concat(net.Buffers{nil, data[:3<<20], {}}, slices.Collect(slices.Chunk(data[3<<20:], 4099)), net.Buffers{{}})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		if n, err := socket.WriteAll(near, pieces); err != nil || n != int64(len(data)) {
			t.Errorf("wrote %d of %d bytes: %v", n, len(data), err)
		}
	})
	if got, err := readFrame(far, make([]byte, len(data))); err != nil || !bytes.Equal(got, data) {
		t.Errorf("other bytes arrived: %v", err)
	}
}

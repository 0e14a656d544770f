// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// unkeyedOverhead is the size in bytes that a record of "millrace perf" adds to a batch, not counting its value.
const unkeyedOverhead = 10

// bare measures the operating system's cost of moving a load's bytes without any broker: one thread reads them from a
// socket and writes them to a file, then sends the file with sendfile. There is no protocol, checksum or index.
func bare(ctx context.Context, dir string, l *brokerLoad) (err error) {
	size := int64(l.records * (l.size + unkeyedOverhead))
	if err := errors.Join(os.Mkdir(dir, 0o755), rig.Prefault(filepath.Join(dir, "touched"), int(size))); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, "bare.log"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close(), os.RemoveAll(dir)) }()

	served, client := make([]byte, batchBytes), make([]byte, batchBytes)
	write := func(c net.Conn, _, n int64) error { _, err := c.Write(client[:n]); return err }
	read := func(c net.Conn, _, n int64) error { _, err := io.ReadFull(c, client[:n]); return err }
	store := func(c *os.File, at, n int64) error {
		if _, err := io.ReadFull(c, served[:n]); err != nil {
			return err
		}
		_, err := log.WriteAt(served[:n], at)
		return err
	}
	send := func(c *os.File, at, n int64) error { return sendAll(c, log, at, at+n) }

	t := transfer{records: l.records, size: size}
	if l.produce, err = t.run(ctx, store, write); err != nil {
		return err
	}
	if l.hot, err = t.run(ctx, send, read); err != nil {
		return err
	}
	if err := rig.DropPageCache(dir); err != nil {
		return err
	}
	l.cold, err = t.run(ctx, send, read)
	return err
}

// sendAll sends the bytes [at, end) of a file to a blocking socket.
func sendAll(to, from *os.File, at, end int64) error {
	for at < end {
		switch n, err := unix.Sendfile(int(to.Fd()), int(from.Fd()), &at, int(end-at)); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return err
		case n == 0:
			return io.ErrUnexpectedEOF
		}
	}
	return nil
}

// A transfer moves the bytes of a load's records over a loopback connection.
type transfer struct {
	records int
	size    int64
}

// run calls server and client for each batch, each with its end of the connection. It measures the server's thread.
func (t transfer) run(ctx context.Context, server func(c *os.File, at, n int64) error, client func(c net.Conn, at, n int64) error) (brokerWork, error) {
	near, far, err := connected(ctx)
	if err != nil {
		return brokerWork{}, fmt.Errorf("%s: %w", bareCalls, err)
	}
	ended := make(chan error)
	go func() { ended <- errors.Join(inBatches(far, t.size, client), far.Close()) }()

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	begin := time.Now()
	err = errors.Join(
		unix.SetNonblock(int(near.Fd()), false), // block in this thread, so that no other thread does any of the waiting
		unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before),
		inBatches(near, t.size, server),
		unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after),
		near.Close(),
	)
	if err := errors.Join(err, <-ended); err != nil {
		return brokerWork{}, fmt.Errorf("%s: %w", bareCalls, err)
	}
	return brokerWork{float64(t.records) / time.Since(begin).Seconds(), time.Duration(after.Nano() - before.Nano())}, nil
}

func inBatches[C any](c C, size int64, move func(c C, at, n int64) error) (err error) {
	for at := int64(0); at < size && err == nil; at += batchBytes {
		err = move(c, at, min(batchBytes, size-at))
	}
	return err
}

// connected returns both ends of a TCP connection.
func connected(ctx context.Context) (server *os.File, client net.Conn, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer l.Close()
	if client, err = new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String()); err != nil {
		return nil, nil, err
	}
	accepted, err := l.Accept()
	if err == nil {
		defer accepted.Close()
		server, err = accepted.(*net.TCPConn).File()
	}
	if err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return server, client, nil
}

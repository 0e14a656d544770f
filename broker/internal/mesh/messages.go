// SPDX-License-Identifier: Apache-2.0

package mesh

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/machine"
)

const (
	queueLength = 256                   // queued messages per address; further ones are dropped
	redialPause = 50 * time.Millisecond // after a failed dial
	// pingsPerTimeout is the number of ping intervals in [Config.Timeout]. With the default timeout, an interval is
	// twice [beat.Period].
	pingsPerTimeout = 5
	// idlePings is the number of pings without a message after which a connection is closed.
	idlePings = 100
	// slowestRate is the lowest transfer rate that a connection is assumed to have, in bytes per second. A long message
	// extends the connection's deadline by its transfer time at this rate.
	slowestRate = 1 << 20
)

// Send queues a message for an address, and never blocks.
func (m *Mesh) Send(addr string, message []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	queue := m.senders[addr]
	if queue == nil && m.ctx.Err() == nil {
		queue = make(chan []byte, queueLength)
		m.senders[addr] = queue
		m.wg.Go(func() { m.sendAll(addr, queue) })
	}
	select {
	case queue <- message:
	default:
	}
}

// sendAll keeps a connection to addr open while there are messages. When the connection breaks, sendAll reconnects
// immediately. If the new connection is refused, the remote process has died.
func (m *Mesh) sendAll(addr string, queue chan []byte) {
	reached := true
	for wanted := true; m.ctx.Err() == nil; {
		if !wanted && m.retire(addr, queue) {
			return
		}
		nc, err := m.dial(m.ctx, addr, hello{Purpose: forMessages})
		if err == nil {
			wanted, reached = m.pump(nc, queue), true
			continue
		}
		if reached && m.ctx.Err() == nil {
			m.cfg.Logger.Warn("a broker can't be reached", "addr", addr, "err", err)
		}
		if reached = false; errors.Is(err, syscall.ECONNREFUSED) {
			m.cfg.Refused(m.ctx, addr)
		}
		for len(queue) > 0 {
			<-queue
		}
		wanted = false
		for i := 0; i < idlePings && !wanted && machine.Pause(m.ctx, redialPause); i++ {
			wanted = len(queue) > 0
		}
	}
}

// retire removes the queue of an address, unless a message is waiting in it. It reports whether it removed the queue.
func (m *Mesh) retire(addr string, queue chan []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(queue) == 0 {
		delete(m.senders, addr)
	}
	return len(queue) == 0
}

// pump writes messages and pings until the connection breaks or has long been idle, and reports whether it broke. A
// ping is an empty frame, which the other end echoes. If the echoes stop, pump closes the connection, because TCP would
// take minutes to notice the failure.
func (m *Mesh) pump(nc net.Conn, queue chan []byte) (broken bool) {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer nc.Close()
	defer context.AfterFunc(m.ctx, func() { _ = nc.Close() })()
	var long atomic.Int64 // bytes of long messages since the last echo
	extend := func(bytes int64) {
		_ = nc.SetDeadline(time.Now().Add(m.cfg.Timeout + time.Duration(bytes)*time.Second/slowestRate))
	}
	extend(0)
	ended := make(chan struct{})
	wg.Go(func() {
		defer close(ended)
		for _, err := readFrame(nc); err == nil; _, err = readFrame(nc) {
			extend(long.Swap(0))
		}
	})
	return m.writeQueued(bufio.NewWriter(nc), queue, ended, func(bytes int) { extend(long.Add(int64(bytes))) })
}

// writeQueued is the writing part of pump. Before it writes a long message, it calls the callback, which extends the
// connection's deadline.
//
// While messages flow, a ping waits up to one ping interval to be sent together with the next message. The other end
// then wakes once for both.
func (m *Mesh) writeQueued(out *bufio.Writer, queue chan []byte, ended chan struct{}, slow func(bytes int)) (broken bool) {
	interval := m.cfg.Timeout / pingsPerTimeout
	timer := time.NewTimer(beat.Until(interval))
	defer timer.Stop()
	for pings := 0; pings < idlePings; { // counts the ping intervals since the last message
		var err error
		select {
		case message := <-queue:
			if len(message) > slowestRate/4 {
				slow(len(message))
			}
			if err = writeFrame(out, message); err == nil && pings == 1 {
				err = writeFrame(out, nil)
			}
			pings = 0
		case <-timer.C:
			timer.Reset(beat.Until(interval))
			if pings++; pings > 1 {
				err = writeFrame(out, nil)
			}
		case <-ended:
			return true
		}
		if err != nil || len(queue) == 0 && out.Flush() != nil {
			return true
		}
	}
	return false
}

// receive reads messages and echoes pings until the connection ends. It needs no deadline, because TCP's keep-alive
// ends a connection whose sender is gone.
func (m *Mesh) receive(nc net.Conn) {
	for {
		message, err := readFrame(nc)
		if err == nil && len(message) == 0 {
			err = writeFrame(nc, nil)
		}
		if err != nil {
			return
		}
		if len(message) > 0 {
			m.cfg.Message(m.ctx, message)
		}
	}
}

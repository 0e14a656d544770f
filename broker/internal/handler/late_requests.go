// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"sync"
	"time"
	"weak"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/server"
)

// lateRequests finds requests that arrive after their client has sent them again. Before version 2 of transactions (KIP-890) all
// transactions of a producer have the same epoch, so nothing in a request says to which one it belongs: an EndTxn that the
// network has delayed would end the next transaction in its middle. But a client closes a connection on which it gives a
// request up, so the end of the connection comes right behind the request.
type lateRequests struct {
	mu   sync.Mutex
	last map[sender]weak.Pointer[server.Conn] // over which connection a request was handled last
}

// A sender is a producer and a request key: clients may have a connection for each key.
type sender struct {
	producerID int64
	epoch      int16
	key        int16
}

const (
	// farewellTime is how long the end of a connection may take behind the last request on it.
	farewellTime = 50 * time.Millisecond
	// maxSenders bounds the table. One that is full is emptied.
	maxSenders = 50_000
)

// isLate reports whether the client of a request has left. It waits for that only if the request comes over another
// connection than the one before.
func (l *lateRequests) isLate(ctx context.Context, r *request, producerID int64, epoch int16) bool {
	s, conn := sender{producerID, epoch, r.Key()}, weak.Make(r.conn)
	l.mu.Lock()
	before, known := l.last[s]
	l.mu.Unlock()
	if known && before == conn {
		return false
	}
	if known && !machine.Pause(ctx, farewellTime) {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil || len(l.last) >= maxSenders {
		l.last = make(map[sender]weak.Pointer[server.Conn])
	}
	l.last[s] = conn
	return false
}

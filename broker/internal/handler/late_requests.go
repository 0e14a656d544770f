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

// lateRequests detects requests that arrive after their client has given up on them and resent them.
//
// Before version 2 of transactions (KIP-890), all transactions of a producer have the same epoch, so a request does not
// identify its transaction. An EndTxn that the network has delayed would therefore end the next transaction halfway.
// Such a request can be recognized, because a client closes the connection when it gives up on a request: the close
// arrives directly after the late request.
type lateRequests struct {
	mu   sync.Mutex
	last map[sender]weak.Pointer[server.Conn] // the connection of each sender's last request
}

// A sender is a combination of a producer and an API key. The key matters because a client may use a separate
// connection for each key.
type sender struct {
	producerID int64
	epoch      int16
	key        int16
}

const (
	// closeGrace is how long to wait, after a request, for the close of its connection.
	closeGrace = 50 * time.Millisecond
	// maxSenders limits the size of lateRequests.last, which is cleared when it is full.
	maxSenders = 50_000
)

// isLate reports whether the client has given up on a request and closed its connection. That is possible only if the
// sender's previous request came on a different connection. In that case isLate waits up to closeGrace for the close.
func (l *lateRequests) isLate(ctx context.Context, r *request, producerID int64, epoch int16) bool {
	s, conn := sender{producerID, epoch, r.Key()}, weak.Make(r.conn)
	l.mu.Lock()
	before, known := l.last[s]
	l.mu.Unlock()
	if known && before == conn {
		return false
	}
	if known && !machine.Pause(ctx, closeGrace) {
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

// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
)

// maxPendingLogins limits the number, and so the memory, of connections that have not authenticated yet.
const maxPendingLogins = 2048

var errEvicted = errors.New("closed to free a slot for other connections")

// pendingLogins tracks the connections that have not authenticated yet. When a slot is needed, the address with the
// most such connections loses its oldest, so silent connections cannot lock other clients out.
type pendingLogins struct {
	mu     sync.Mutex
	conns  []pendingLogin // oldest first
	byAddr map[netip.Addr]int
}

type pendingLogin struct {
	*Conn
	end context.CancelCauseFunc
}

// enter tracks a connection until it leaves or is evicted. An eviction calls the given cancel function.
func (l *pendingLogins) enter(c *Conn, end context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.conns) == maxPendingLogins {
		l.evict(nil)
	}
	if l.byAddr == nil {
		l.byAddr = make(map[netip.Addr]int)
	}
	l.conns = append(l.conns, pendingLogin{c, end})
	l.byAddr[c.Addr]++
}

func (l *pendingLogins) leave(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.IndexFunc(l.conns, func(s pendingLogin) bool { return s.Conn == c }); at >= 0 {
		l.remove(at)
	}
}

// makeRoom evicts one connection of the given listener, or of any listener if the argument is nil. It reports whether
// it found one to evict.
func (l *pendingLogins) makeRoom(of *Listener) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.evict(of)
}

func (l *pendingLogins) evict(of *Listener) bool {
	at, most := 0, 0
	for i, s := range l.conns {
		if n := l.byAddr[s.Addr]; n > most && (of == nil || s.Listener == of) {
			at, most = i, n
		}
	}
	if most == 0 {
		return false
	}
	l.conns[at].end(errEvicted)
	l.remove(at)
	return true
}

func (l *pendingLogins) remove(at int) {
	addr := l.conns[at].Addr
	l.conns = slices.Delete(l.conns, at, at+1)
	if l.byAddr[addr]--; l.byAddr[addr] == 0 {
		delete(l.byAddr, addr)
	}
}

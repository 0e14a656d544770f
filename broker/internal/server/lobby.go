// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
)

// maxStrangers bounds the connections that have not authenticated yet, and so their memory.
const maxStrangers = 2048

var errEvicted = errors.New("closed to free a slot for other connections")

// A lobby has the connections that have not authenticated yet. If room is needed, the address with the most
// of them loses its oldest: connections that say nothing can't keep others out.
type lobby struct {
	mu        sync.Mutex
	strangers []stranger // oldest first
	byAddr    map[netip.Addr]int
}

type stranger struct {
	*Conn
	end context.CancelCauseFunc
}

// enter adds a connection until it leaves or is evicted, which calls end.
func (l *lobby) enter(c *Conn, end context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.strangers) == maxStrangers {
		l.evict(nil)
	}
	if l.byAddr == nil {
		l.byAddr = make(map[netip.Addr]int)
	}
	l.strangers = append(l.strangers, stranger{c, end})
	l.byAddr[c.Addr]++
}

func (l *lobby) leave(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := slices.IndexFunc(l.strangers, func(s stranger) bool { return s.Conn == c }); at >= 0 {
		l.remove(at)
	}
}

// makeRoom evicts a connection of a listener, or of any if that is nil. It reports whether there was one.
func (l *lobby) makeRoom(of *Listener) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.evict(of)
}

func (l *lobby) evict(of *Listener) bool {
	at, most := 0, 0
	for i, s := range l.strangers {
		if n := l.byAddr[s.Addr]; n > most && (of == nil || s.Listener == of) {
			at, most = i, n
		}
	}
	if most == 0 {
		return false
	}
	l.strangers[at].end(errEvicted)
	l.remove(at)
	return true
}

func (l *lobby) remove(at int) {
	addr := l.strangers[at].Addr
	l.strangers = slices.Delete(l.strangers, at, at+1)
	if l.byAddr[addr]--; l.byAddr[addr] == 0 {
		delete(l.byAddr, addr)
	}
}

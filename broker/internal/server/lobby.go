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

var errEvicted = errors.New("other connections need the room")

// A lobby has the connections that have not authenticated yet. If room is needed, the address with the most
// of them loses its oldest: connections that say nothing can't keep others out.
type lobby struct {
	mu        sync.Mutex
	strangers []*stranger // oldest first
	byAddr    map[netip.Addr]int
}

type stranger struct {
	addr  netip.Addr
	evict context.CancelCauseFunc
}

// enter adds a connection until leave is called. The context ends if the connection is evicted.
func (l *lobby) enter(ctx context.Context, addr netip.Addr) (_ context.Context, leave func()) {
	ctx, evict := context.WithCancelCause(ctx)
	s := &stranger{addr, evict}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.strangers) == maxStrangers {
		l.remove(l.victim())
	}
	if l.byAddr == nil {
		l.byAddr = make(map[netip.Addr]int)
	}
	l.strangers = append(l.strangers, s)
	l.byAddr[addr]++
	return ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.remove(s)
	}
}

// makeRoom evicts one connection, and reports whether there was any.
func (l *lobby) makeRoom() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.strangers) == 0 {
		return false
	}
	l.remove(l.victim())
	return true
}

func (l *lobby) victim() *stranger {
	return slices.MaxFunc(l.strangers, func(a, b *stranger) int { return l.byAddr[a.addr] - l.byAddr[b.addr] })
}

func (l *lobby) remove(s *stranger) {
	at := slices.Index(l.strangers, s)
	if at < 0 {
		return
	}
	l.strangers = slices.Delete(l.strangers, at, at+1)
	if l.byAddr[s.addr]--; l.byAddr[s.addr] == 0 {
		delete(l.byAddr, s.addr)
	}
	s.evict(errEvicted)
}

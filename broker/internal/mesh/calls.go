// SPDX-License-Identifier: Apache-2.0

package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"
)

// maxIdle limits the idle call connections to one address.
const maxIdle = 64

// maxDials limits the concurrent handshakes for calls to one address, so that a burst of calls cannot crowd out the
// handshakes of followers and Raft.
const maxDials = 4

// A Method is a call with a request of type Q and a response of type A, both JSON. It must be idempotent.
type Method[Q, A any] string

type handler func(ctx context.Context, request json.RawMessage) (any, error)

type call struct {
	Method  string
	Timeout time.Duration
	Request json.RawMessage
}

type reply struct {
	Answer json.RawMessage `json:",omitempty"`
	Error  string          `json:",omitempty"`
}

// Handle registers fn as the handler of a method. The context that fn receives ends after the caller's timeout.
func Handle[Q, A any](m *Mesh, method Method[Q, A], fn func(context.Context, Q) (A, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.handlers[string(method)] = func(ctx context.Context, request json.RawMessage) (any, error) {
		var q Q
		if err := json.Unmarshal(request, &q); err != nil {
			return nil, err
		}
		return fn(ctx, q)
	}
}

// Call sends a request to the broker at addr, and waits up to timeout for the response. A handler's error is returned
// as text only.
func Call[Q, A any](ctx context.Context, m *Mesh, addr string, method Method[Q, A], request Q, timeout time.Duration) (answer A, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c := call{Method: string(method), Timeout: timeout}
	if c.Request, err = json.Marshal(request); err != nil {
		return answer, err
	}
	r, err := m.exchange(ctx, addr, &c)
	switch {
	case err != nil:
	case r.Error != "":
		err = errors.New(r.Error)
	default:
		err = json.Unmarshal(r.Answer, &answer)
	}
	if err != nil {
		return answer, fmt.Errorf("%s at %s: %w", method, addr, err)
	}
	return answer, nil
}

// exchange sends a call and reads its reply. If a reused connection fails, exchange tries again on a new one.
func (m *Mesh) exchange(ctx context.Context, addr string, c *call) (r reply, _ error) {
	for reuse := true; ; reuse = false {
		nc, used, err := m.connect(ctx, addr, reuse)
		if err != nil {
			return r, err
		}
		keep := context.AfterFunc(ctx, func() { _ = nc.Close() })
		if err = writeJSON(nc, c); err == nil {
			err = readJSON(nc, &r)
		}
		if !keep() {
			m.dropIdle(addr) // the idle connections to addr may be dead too
			return r, ctx.Err()
		}
		if err == nil {
			m.putIdle(addr, nc)
			return r, nil
		}
		if _ = nc.Close(); !used {
			return r, err
		}
	}
}

// connect returns a connection for a call. If reuse is set, it prefers an idle connection, including one that becomes
// idle while the call waits for its turn to dial.
func (m *Mesh) connect(ctx context.Context, addr string, reuse bool) (_ net.Conn, used bool, _ error) {
	m.mu.Lock()
	if m.dials[addr] == nil {
		m.dials[addr] = make(chan struct{}, maxDials)
	}
	turns := m.dials[addr]
	m.mu.Unlock()
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
	if reuse {
		if nc := m.takeIdle(addr); nc != nil {
			return nc, true, nil
		}
	}
	nc, err := m.dial(ctx, addr, hello{Purpose: forCalls})
	return nc, false, err
}

func (m *Mesh) takeIdle(addr string) net.Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	idle := m.idle[addr]
	if len(idle) == 0 {
		return nil
	}
	m.idle[addr] = idle[:len(idle)-1]
	return idle[len(idle)-1]
}

func (m *Mesh) dropIdle(addr string) {
	for nc := m.takeIdle(addr); nc != nil; nc = m.takeIdle(addr) {
		_ = nc.Close()
	}
}

func (m *Mesh) putIdle(addr string, nc net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.idle[addr]) >= maxIdle || m.ctx.Err() != nil {
		_ = nc.Close()
		return
	}
	m.idle[addr] = append(m.idle[addr], nc)
}

func (m *Mesh) serveCalls(nc net.Conn) {
	for {
		var c call
		if readJSON(nc, &c) != nil {
			return
		}
		var r reply
		answer, err := m.handle(&c)
		if err == nil {
			r.Answer, err = json.Marshal(answer)
		}
		if err != nil {
			r.Error = err.Error()
		}
		if writeJSON(nc, r) != nil {
			return
		}
	}
}

func (m *Mesh) handle(c *call) (any, error) {
	m.mu.Lock()
	fn := m.handlers[c.Method]
	m.mu.Unlock()
	if fn == nil {
		return nil, errNotReady
	}
	ctx, cancel := context.WithTimeout(m.ctx, c.Timeout)
	defer cancel()
	return fn(ctx, c.Request)
}

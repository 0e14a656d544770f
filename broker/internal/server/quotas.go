// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"encoding/binary"
	"io"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/broker/internal/wire"
)

// withinRate applies the connection rate limits. The broker-wide limit blocks the caller, so that further clients wait
// in the listener's backlog. The per-address limit delays this connection or closes it.
func (c *Conn) withinRate(ctx context.Context) (delay time.Duration, ok bool) {
	if c.IsProgram() {
		return 0, true
	}
	if delay, ok = c.s.cfg.Quotas.Connect(c.Addr); !ok {
		c.s.cfg.Refused.Add(1)
		_ = c.nc.Close()
		return 0, false
	}
	sleep(ctx, c.s.cfg.Quotas.Accept())
	return delay, true
}

func sleep(ctx context.Context, d time.Duration) {
	if d > 0 {
		machine.Pause(ctx, d)
	}
}

// mayHaveQuotas reports whether request quotas can apply. They never do before a login, because all unauthenticated
// clients would share one quota.
func (c *Conn) mayHaveQuotas() bool {
	return c.s.cfg.Quotas.LimitsRequests() && !c.IsProgram() && (c.SASL == nil || c.loggedIn)
}

// BeginUsage returns the context for a request's handler and the request's usage, which is nil if no quota can apply.
func (c *Conn) BeginUsage(ctx context.Context, h wire.Header) (context.Context, *quota.Usage) {
	if !c.mayHaveQuotas() {
		return ctx, nil
	}
	client := c.s.cfg.Quotas.Client(&c.quota, c.Principal, h.ClientID)
	return client.Begin(ctx, h)
}

// readAdmitted reads a frame of the given size once the client's quotas allow it. Until then it reads only the
// request's header, and uses none of the request memory budget.
func (c *Conn) readAdmitted(ctx context.Context, size int) (frame, error) {
	if !c.mayHaveQuotas() {
		return c.readRest(ctx, nil, size)
	}
	start, err := c.readStart(ctx, size)
	if err != nil {
		return frame{}, err
	}
	h, rest, err := wire.ParseHeader(start)
	if err != nil {
		return frame{}, err
	}
	client := c.s.cfg.Quotas.Client(&c.quota, c.Principal, h.ClientID)
	if err := client.Admit(ctx, h, rest, size); err != nil {
		return frame{}, err
	}
	f, err := c.readRest(ctx, start, size)
	if err != nil {
		client.Abandon(h, size)
	}
	return f, err
}

// readStart reads at least as much of a frame as [quota.Client.Admit] needs.
func (c *Conn) readStart(ctx context.Context, size int) ([]byte, error) {
	const (
		usual      = 256 // holds most headers, and short requests whole
		clientIDAt = 10  // position of the client id, which follows its length
	)
	if err := c.deadline(ctx, c.s.cfg.RequestTimeout); err != nil {
		return nil, err
	}
	start := make([]byte, min(size, usual))
	if _, err := io.ReadFull(c.in, start); err != nil || size <= usual {
		return start, err
	}
	need := min(size, clientIDAt+int(int16(binary.BigEndian.Uint16(start[clientIDAt-2:])))+quota.Peek)
	start = append(start, make([]byte, max(need-usual, 0))...)
	_, err := io.ReadFull(c.in, start[usual:])
	return start, err
}

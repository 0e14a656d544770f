// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"net/netip"
	"time"
)

// Connect charges a new connection to its address, and returns how long it waits before it is served. If that
// would be longer than a window, ok is false and nothing is charged: the caller closes the connection.
func (m *Manager) Connect(addr netip.Addr) (wait time.Duration, ok bool) {
	window := m.cfg.Load().Window
	wait = m.with(connected, identity{ip: addr.String()}, func(a *account, now time.Time) time.Duration {
		a.take(now, 1)
		debt := a.debt(now)
		if debt > window {
			a.refund(1)
		}
		return debt
	})
	return wait, wait <= window
}

// Accept charges a new connection to the broker, and returns how long its listener pauses.
func (m *Manager) Accept() time.Duration {
	cfg := m.cfg.Load()
	if cfg.ConnectionRate == 0 {
		return 0
	}
	m.mu.Lock()
	now, b := time.Now(), &m.connections
	b.burst = cfg.Burst
	b.setRate(now, cfg.ConnectionRate)
	b.take(now, 1)
	wait := b.debt(now)
	m.mu.Unlock()
	if wait > 0 {
		m.throttled.note(now, accountID{kind: allConnections}, cfg.ConnectionRate, wait)
	}
	return wait
}

// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"net/netip"
	"time"
)

// Connect charges a new connection to the quota of its address, and returns how long the connection must wait before it
// is served. If the wait would be longer than [Config.Window], ok is false and nothing is charged. The caller then
// closes the connection.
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

// Accept charges a new connection to the broker-wide quota, and returns how long the listener must pause.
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

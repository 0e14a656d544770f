// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/broker/internal/meta"
)

// Config holds the broker configs that concern quotas.
type Config struct {
	Window         time.Duration // the longest delay imposed by a request time quota or a per-address connection quota
	Burst          time.Duration // how long unused quota accumulates
	MutationBurst  time.Duration // how long unused quota for topic changes accumulates
	ConnectionRate float64       // connections per second, over all clients; 0: no limit
}

const (
	// maxAccounts limits the accounts (see [Manager]). Beyond it, new clients of a default quota share one account.
	maxAccounts   = 50_000
	sweepInterval = 5 * time.Second
)

// A Manager holds the accounts of one broker. An account is the token bucket of the clients that share a quota. A
// Manager is safe for concurrent use.
type Manager struct {
	cfg       atomic.Pointer[Config]
	rules     atomic.Pointer[rules]  // stored under mu
	source    meta.Table[meta.Quota] // the table that rules was built from; only Follow uses it
	throttled throttled

	mu          sync.Mutex // also guards all accounts, and Conn.throttledUntil
	accounts    map[accountID]*account
	swept       time.Time
	connections bucket // new connections of all clients
}

// New returns a manager without quotas.
func New(log *slog.Logger) *Manager {
	m := &Manager{accounts: make(map[accountID]*account), throttled: throttled{log: log, series: make(map[labels]series)}}
	m.cfg.Store(new(Config))
	m.rules.Store(new(rules))
	return m
}

// Configure replaces the configs.
func (m *Manager) Configure(cfg Config) { m.cfg.Store(&cfg) }

// Follow is a [meta.Watcher]. New quotas apply at once, even to waiting requests.
func (m *Manager) Follow(image *meta.Image, _ []meta.Record) {
	if image.Quotas == m.source {
		return
	}
	m.source = image.Quotas
	r := newRules(image.Quotas.All())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rules.Store(r)
	now := time.Now()
	for id, a := range m.accounts {
		if rate, ok := r.rates[id.rule()]; ok {
			a.setRate(now, rate)
		} else {
			delete(m.accounts, id)
		}
		a.wakeAll()
	}
}

// rate returns a client's quota, 0 if it has none. It takes no lock.
func (m *Manager) rate(k kind, client identity) float64 {
	_, rate := m.rules.Load().find(k, client)
	return rate
}

// with calls fn with the client's account, under the lock, if the client has a quota of kind k. fn returns the client's
// throttle time. That time is recorded in the metrics and returned.
func (m *Manager) with(k kind, client identity, fn func(a *account, now time.Time) time.Duration) (d time.Duration) {
	if m.rate(k, client) == 0 {
		return 0
	}
	m.mu.Lock()
	now := time.Now()
	a := m.account(now, k, client)
	if a != nil {
		d = fn(a, now)
	}
	m.mu.Unlock()
	if d > 0 {
		m.throttled.note(now, a.id, m.rate(k, client), d)
	}
	return d
}

// account returns a client's account, nil if it has no quota of the kind. The caller holds mu.
func (m *Manager) account(now time.Time, k kind, client identity) *account {
	id, rate := m.rules.Load().find(k, client)
	if rate == 0 {
		return nil
	}
	m.sweep(now)
	a := m.accounts[id]
	if a == nil && len(m.accounts) >= maxAccounts {
		id = id.rule()
		a = m.accounts[id]
	}
	if a == nil {
		a = &account{id: id, bucket: bucket{rate: rate}}
		m.accounts[id] = a
	}
	if cfg := m.cfg.Load(); k == mutated {
		a.burst = cfg.MutationBurst
	} else {
		a.burst = cfg.Burst
	}
	return a
}

// sweep drops idle accounts with full buckets, at most once per sweepInterval. The caller holds mu.
func (m *Manager) sweep(now time.Time) {
	if now.Sub(m.swept) >= sweepInterval {
		m.swept = now
		maps.DeleteFunc(m.accounts, func(_ accountID, a *account) bool { return a.queue.Len() == 0 && a.full(now) })
	}
}

// inUse returns the number of accounts, and of the requests that wait for them.
func (m *Manager) inUse(now time.Time) (accounts, held int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweep(now)
	for _, a := range m.accounts {
		held += a.queue.Len()
	}
	return len(m.accounts), held
}

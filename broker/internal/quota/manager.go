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

// Config has the configs of the broker that concern quotas.
type Config struct {
	Window         time.Duration // the longest delay for request time and for a connection of an address
	Burst          time.Duration // for how long an unused quota is saved
	MutationBurst  time.Duration // the same for topic changes
	ConnectionRate float64       // per second, of all clients; 0: no limit
}

const (
	// maxAccounts bounds the accounts under defaults. Further clients share one account per default.
	maxAccounts   = 50_000
	sweepInterval = 5 * time.Second
)

// A Manager has the accounts of one broker. Its methods may be called from many goroutines.
type Manager struct {
	cfg       atomic.Pointer[Config]
	rules     atomic.Pointer[rules]  // stored under mu
	source    meta.Table[meta.Quota] // of rules; only Follow uses it
	throttled throttled

	mu          sync.Mutex // also guards all accounts, and Conn.told
	accounts    map[accountID]*account
	swept       time.Time
	connections bucket // of all clients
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

// Follow is a [meta.Watcher]. New quotas hold at once, also for requests that wait.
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
func (m *Manager) rate(k kind, client who) float64 {
	_, rate := m.rules.Load().find(k, client)
	return rate
}

// with calls fn under the lock if the client has a quota of the kind. fn returns for how long the client is
// throttled, which with reports and returns.
func (m *Manager) with(k kind, client who, fn func(a *account, now time.Time) time.Duration) (d time.Duration) {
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
func (m *Manager) account(now time.Time, k kind, client who) *account {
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

// sweep drops the accounts that equal new ones, if it is time to. The caller holds mu.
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

// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"sync"
	"time"
)

// A Throttle is a token bucket that limits the average bytes per second. A transfer may overdraw it; later transfers
// then wait until the debt is repaid. The zero value has no limit. It is safe for concurrent use.
type Throttle struct {
	mu     sync.Mutex
	rate   float64 // 0: no limit
	credit float64 // bytes; at most one second's worth
	at     time.Time
}

// SetRate sets the bytes per second; 0 is no limit. Changing the rate clears any debt.
func (t *Throttle) SetRate(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if float64(rate) != t.rate {
		t.rate, t.credit, t.at = float64(rate), 0, time.Now()
	}
}

// Allowed returns how many of the requested bytes may be transferred now. If the result is above 0, the caller may
// transfer a whole batch even if the batch is larger.
func (t *Throttle) Allowed(most int) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == 0 {
		return most
	}
	now := time.Now()
	t.credit, t.at = min(t.rate, t.credit+t.rate*now.Sub(t.at).Seconds()), now
	return int(max(0, min(t.credit, float64(most))))
}

// Charge records a transfer of n bytes.
func (t *Throttle) Charge(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.credit -= float64(n)
}

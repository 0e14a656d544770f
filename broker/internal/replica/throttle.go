// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"sync"
	"time"
)

// A Throttle limits bytes per second on average. A transfer may overdraw it, and later ones wait until that is made
// up for. The zero value has no limit. Its methods may be called from many goroutines.
type Throttle struct {
	mu     sync.Mutex
	rate   float64 // 0: no limit
	credit float64 // bytes; those of one second at most
	at     time.Time
}

// SetRate sets the bytes per second; 0 is no limit. A debt at another rate is forgiven.
func (t *Throttle) SetRate(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if float64(rate) != t.rate {
		t.rate, t.credit, t.at = float64(rate), 0, time.Now()
	}
}

// Allowed returns how many of most bytes may go now. If that is more than 0, a whole batch may.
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

// Charge notes that n bytes have gone.
func (t *Throttle) Charge(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.credit -= float64(n)
}

// SPDX-License-Identifier: Apache-2.0

package kafkaio

import "sync"

// budget limits the unacknowledged bytes of all producers of one [Kafka].
type budget struct {
	mu    sync.Mutex
	limit int64
	used  int64
	wake  chan struct{} // closed when bytes are released; nil if nobody waits
	quit  chan struct{} // closed by close
}

func newBudget(limit int64) *budget { return &budget{limit: limit, quit: make(chan struct{})} }

// take waits until n more bytes fit, and reserves them. While nothing is reserved, any n fits, so a record larger than
// the limit is sent alone.
func (b *budget) take(n int64, closed <-chan struct{}) error {
	for {
		b.mu.Lock()
		if b.used == 0 || b.used+n <= b.limit {
			b.used += n
			b.mu.Unlock()
			return nil
		}
		if b.wake == nil {
			b.wake = make(chan struct{})
		}
		wake := b.wake
		b.mu.Unlock()
		select {
		case <-wake:
		case <-closed:
			return ErrClosed
		case <-b.quit:
			return ErrClosed
		}
	}
}

// try is like take, but returns false instead of waiting.
func (b *budget) try(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used+n > b.limit {
		return false
	}
	b.used += n
	return true
}

// give releases n bytes.
func (b *budget) give(n int64) {
	b.mu.Lock()
	b.used -= n
	wake := b.wake
	b.wake = nil
	b.mu.Unlock()
	if wake != nil {
		close(wake)
	}
}

// close makes all waiting calls of take fail.
func (b *budget) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-b.quit:
	default:
		close(b.quit)
	}
}

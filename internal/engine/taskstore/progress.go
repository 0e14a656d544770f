// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"sync/atomic"
	"time"
)

// logInterval is the time between two log lines about a running restore.
const logInterval = 10 * time.Second

// Progress is the progress of a restore, in changelog offsets.
type Progress struct {
	restored, total atomic.Int64
	began           atomic.Int64 // ns since the Unix epoch; 0: not yet
	logged          time.Time    // owned by the restoring goroutine
}

// Restored returns the number of offsets read so far.
func (p *Progress) Restored() int64 { return p.restored.Load() }

// Total returns the number of offsets that the whole restore reads.
func (p *Progress) Total() int64 { return p.total.Load() }

// Left estimates the remaining time from the speed so far. It returns 0 before the first read and after the last.
func (p *Progress) Left(now time.Time) time.Duration {
	began, done, total := p.began.Load(), p.Restored(), p.Total()
	if began == 0 || done <= 0 || total <= done {
		return 0
	}
	took := now.Sub(time.Unix(0, began))
	return time.Duration(float64(took) / float64(done) * float64(total-done)).Round(time.Second / 10)
}

// Reset sets the counts to zero for another attempt.
func (p *Progress) Reset() {
	p.restored.Store(0)
	p.total.Store(0)
}

func (p *Progress) begin() {
	p.logged = time.Now()
	p.began.Store(p.logged.UnixNano())
}

// SPDX-License-Identifier: Apache-2.0

package link

import "github.com/millrace/millrace/internal/plan"

// A burst is the state of a [batchLane] between BeginBurst and EndBurst. It belongs to the goroutine that appends.
// That borrows the batches that it has appended to, and the lane's credit, so that further records need no lock.
type burst struct {
	on     bool
	credit int64 // left of the borrowed credit
	spent  int64 // of it, and not counted in the window yet
}

// BeginBurst implements [BurstLane].
func (l *batchLane) BeginBurst() { l.burst.on = true }

// EndBurst implements [BurstLane].
func (l *batchLane) EndBurst() {
	if l.burst.on {
		l.burst.on = false
		l.reclaim()
	}
}

// appendLent appends a record to a borrowed batch. It returns false if that needs the lock.
func (l *batchLane) appendLent(d *Dest, size int, key, value []byte, timestamp int64, headers []plan.Header) bool {
	if l.burst.credit < int64(size) {
		return false
	}
	i := 0
	switch {
	case d.Num != AnyPartition:
	case d.leaders == nil:
		return false
	case key == nil:
		i = int(d.sticky)
	default:
		i = int(d.PartitionOf(key, int32(len(d.leaders.Partitions))))
	}
	if i >= len(d.queues) || d.queues[i] == nil || !d.queues[i].AddLent(d, size, key, value, timestamp, headers) {
		return false
	}
	l.burst.credit -= int64(size)
	l.burst.spent += int64(size)
	return true
}

// returnCredit returns the borrowed credit to the lane. l.mu is held.
func (l *batchLane) returnCredit() {
	l.credit += l.burst.credit
	l.window.Add(l.burst.spent)
	l.burst.credit, l.burst.spent = 0, 0
}

// reclaim returns all that is borrowed, so that it can be sent, or dropped if the lane has failed meanwhile.
func (l *batchLane) reclaim() {
	l.mu.Lock()
	l.returnCredit()
	overdue := l.box.Reclaim()
	if l.err != nil {
		l.dropAndUnlock()
		return
	}
	l.mu.Unlock()
	if overdue {
		l.poke()
	}
}

// SPDX-License-Identifier: Apache-2.0

package link

import "github.com/millrace/millrace/internal/runtime/link/batch"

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

// AppendInBurst is [Lane.Append] for a record without headers, if a burst of the destination's lane has borrowed its
// batch. Else it returns false. It is the short way of most records, past the lane's interface.
func (d *Dest) AppendInBurst(key, value []byte, timestamp int64) bool {
	b := d.lent(key, RecordBytes(key, value, nil))
	if b != nil {
		b.AddPlain(key, value, timestamp)
	}
	return b != nil
}

// lent returns the borrowed batch for a record of at most size bytes, which the caller adds. It returns nil if the
// record needs the lock.
func (d *Dest) lent(key []byte, size int) *batch.Builder {
	l := d.lane
	if l == nil || l.burst.credit < int64(size) || l.failed.Load() {
		return nil
	}
	i := 0
	switch {
	case d.Num != AnyPartition:
	case d.leaders == nil:
		return nil
	case key == nil:
		i = int(d.sticky)
	default:
		i = int(d.modulus.of(keyHash(d.hashed(key))))
	}
	if i >= len(d.queues) || d.queues[i] == nil {
		return nil
	}
	b := d.queues[i].Lent(size)
	if b == nil {
		return nil
	}
	if last, _ := b.Dest().(*Dest); last != d {
		b.SetDest(d)
	}
	l.burst.credit -= int64(size)
	l.burst.spent += int64(size)
	return b.Builder()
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

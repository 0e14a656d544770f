// SPDX-License-Identifier: Apache-2.0

package task

// A fifo is a queue that allocates only when it grows.
type fifo[T any] struct {
	ring      []*T // its length is a power of two
	head, len int
}

func (q *fifo[T]) push(v *T) {
	if q.len == len(q.ring) {
		ring := make([]*T, max(1, 2*q.len))
		copy(ring[copy(ring, q.ring[q.head:]):], q.ring[:q.head])
		q.ring, q.head = ring, 0
	}
	q.ring[(q.head+q.len)&(len(q.ring)-1)] = v
	q.len++
}

// first returns the oldest element. There must be one.
func (q *fifo[T]) first() *T { return q.ring[q.head] }

// pop removes and returns the oldest element. There must be one.
func (q *fifo[T]) pop() *T {
	v := q.ring[q.head]
	q.ring[q.head] = nil
	q.head = (q.head + 1) & (len(q.ring) - 1)
	q.len--
	return v
}

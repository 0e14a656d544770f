// SPDX-License-Identifier: Apache-2.0

package outbox

import "github.com/millrace/millrace/internal/plan"

// A loan is a queue's last batch while only the goroutine that appends may touch it.
type loan struct {
	batch *Batch // nil: there is no loan
	limit int
}

// Lend reserves the last batch of a queue for [PartitionQueue.AddLent], until Reclaim. Take and Drop leave it alone.
func (o *Outbox) Lend(q *PartitionQueue) {
	if !q.onLoan {
		o.lent = append(o.lent, q)
	}
	q.onLoan, q.loan = true, loan{q.open, q.limit}
}

// AddLent is Add to a batch that is lent. It returns false if there is none, or no room in it. The goroutine that
// appends may call it concurrently with the methods that the others call.
func (q *PartitionQueue) AddLent(d Destination, size int, key, value []byte, timestamp int64, headers []plan.Header) bool {
	b := q.loan.batch
	if b == nil || b.builder.Len()+size > q.loan.limit {
		return false
	}
	b.Cost += int64(size)
	b.add(d, key, value, timestamp, headers)
	return true
}

// Reclaim ends all loans. It reports whether Take has left out a batch for its loan; such a batch takes no more records.
func (o *Outbox) Reclaim() (overdue bool) {
	for _, q := range o.lent {
		if q.overdue {
			q.seal()
			overdue = true
		}
		q.onLoan, q.overdue, q.loan = false, false, loan{}
	}
	o.lent = o.lent[:0]
	return overdue
}

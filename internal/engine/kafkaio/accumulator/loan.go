// SPDX-License-Identifier: Apache-2.0

package accumulator

// A loan is a queue's last batch while only the goroutine that appends may touch it.
type loan struct {
	batch *Batch // nil: there is no loan
	limit int
}

// Lend reserves the last batch of a queue for [PartitionQueue.Lent], until Reclaim. Take and Drop leave it alone.
func (o *Accumulator) Lend(q *PartitionQueue) {
	if !q.onLoan {
		o.lent = append(o.lent, q)
	}
	q.onLoan, q.loan = true, loan{q.open, q.limit}
}

// Lent returns the batch that is lent, for one more record of at most size bytes, which the caller adds. It returns nil
// if there is none, no room in it, or no queue. The goroutine that appends may call it concurrently with the methods that the
// others call.
func (q *PartitionQueue) Lent(size int) *Batch {
	if q == nil {
		return nil
	}
	b := q.loan.batch
	if b == nil || b.builder.Len()+size > q.loan.limit {
		return nil
	}
	b.Cost += int64(size)
	return b
}

// Reclaim ends all loans. It reports whether Take has left out a batch for its loan; such a batch takes no more records.
func (o *Accumulator) Reclaim() (overdue bool) {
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

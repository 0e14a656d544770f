// SPDX-License-Identifier: Apache-2.0

package accumulator

// A loan is a queue's open batch while only the appending goroutine may access it.
type loan struct {
	batch *Batch // nil: there is no loan
	limit int
}

// Lend reserves the open batch of a queue for [PartitionQueue.Lent], until Reclaim. Take and Drop skip a lent batch.
func (o *Accumulator) Lend(q *PartitionQueue) {
	if !q.onLoan {
		o.lent = append(o.lent, q)
	}
	q.onLoan, q.loan = true, loan{q.open, q.limit}
}

// Lent returns the lent batch, to which the caller then adds one record of at most size bytes. It returns nil if q is
// nil, no batch is lent, or the batch is full. The appending goroutine may call it without a lock, concurrently with
// other goroutines' calls.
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

// Reclaim ends all loans. It reports whether Take has skipped a due batch because it was lent. Such a batch is sealed.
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

// SPDX-License-Identifier: Apache-2.0

package accumulator

// A loan gives the appending goroutine exclusive use of a queue's open batch, the one that still accepts records. That
// goroutine can then add records without a lock.
type loan struct {
	batch *Batch // nil: there is no loan
	limit int
}

// Lend lends the open batch of a queue until Reclaim is called. [PartitionQueue.Lent] returns the batch meanwhile, and
// Take and Drop skip it.
func (o *Accumulator) Lend(q *PartitionQueue) {
	if !q.onLoan {
		o.lent = append(o.lent, q)
	}
	q.onLoan, q.loan = true, loan{q.open, q.limit}
}

// Lent returns the lent batch, to which the caller then adds one record of at most size bytes. It returns nil if q is
// nil, no batch is lent, or the batch is full. The appending goroutine may call it without a lock, even while other
// goroutines use the Accumulator.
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

// Reclaim ends all loans. It reports whether Take has skipped a batch that was due to be sent, because the batch was
// lent. Reclaim closes such a batch to further records.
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

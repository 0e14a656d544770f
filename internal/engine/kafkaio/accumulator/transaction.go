// SPDX-License-Identifier: Apache-2.0

package accumulator

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// Cut ends a transaction. Later records belong to the next transaction, and are not sent until Release is called. Each
// Cut needs its Release before the next Cut.
func (o *Accumulator) Cut() {
	for _, q := range o.queues {
		q.seal()
	}
	o.cuts++
}

// Release is called once the transaction that Cut has ended is committed, with all its batches acknowledged. It allows
// the batches of the next transaction to be sent. epoch reports that the producer has a new epoch, whose sequence
// numbers begin at 0 (KIP-890).
func (o *Accumulator) Release(epoch bool) {
	o.releases++
	if epoch {
		for _, q := range o.queues {
			q.sequence = 0
		}
	}
}

// Amend appends a record to the transaction that the last Cut has ended, ahead of the records of the next transaction.
func (o *Accumulator) Amend(q *PartitionQueue, f *AckGroup, d Destination, size int, key, value []byte, timestamp int64, headers []plan.Header) {
	q.seal()
	b := o.batch(q, f)
	b.transaction = o.releases
	b.Cost = int64(size)
	b.add(d, key, value, timestamp, headers)
	at := slices.IndexFunc(q.sealed, func(other *Batch) bool { return other.transaction > b.transaction })
	if at < 0 {
		at = len(q.sealed)
	}
	q.sealed = slices.Insert(q.sealed, at, b)
	o.activate(q)
}

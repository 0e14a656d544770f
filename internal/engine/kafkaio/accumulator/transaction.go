// SPDX-License-Identifier: Apache-2.0

package accumulator

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// Cut ends a transaction: what is appended from now on belongs to the next one. The one before it has been released.
func (o *Accumulator) Cut() {
	for _, q := range o.queues {
		q.seal()
	}
	o.cuts++
}

// Release lets the batches of the next transaction go. Everything of the one before is acknowledged. If the producer has
// a new epoch, its sequence numbers begin at 0 (KIP-890).
func (o *Accumulator) Release(epoch bool) {
	o.releases++
	if epoch {
		for _, q := range o.queues {
			q.sequence = 0
		}
	}
}

// Amend appends a record to the transaction that was cut last, before what is appended to the next one.
func (o *Accumulator) Amend(q *PartitionQueue, f *Flight, d Destination, size int, key, value []byte, timestamp int64, headers []plan.Header) {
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

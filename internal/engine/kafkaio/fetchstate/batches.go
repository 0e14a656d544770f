// SPDX-License-Identifier: Apache-2.0

package fetchstate

import "math/bits"

// Each partition of a fetch requests at least the batch size of its topic, even if that exceeds its share of the
// memory. The reason is that a broker returns a batch larger than the partition's byte limit only as the first batch of
// the response. With hundreds of partitions, each share is smaller than a typical batch, so a whole fetch would return
// only one batch. A lower limit would not make that batch smaller, because brokers return batches whole.

const (
	lengthEnd     = 12      // a batch's length field counts the bytes from this position on
	maxBatchBytes = 1 << 29 // larger batches count as this size
)

// noteBatches records the batch size of each topic that has returned records. It looks at the first batch of each
// partition, and takes the largest. The size is rounded up to a power of two so that it rarely changes, because each
// change must be sent to the broker's fetch session.
func (s *Set) noteBatches(items []Item, results []*Result) {
	if results == nil {
		return
	}
	for run := range byTopic(items) {
		var largest int32
		for _, a := range results[:len(run)] {
			if a != nil {
				largest = max(largest, a.first)
			}
		}
		if results = results[len(run):]; largest > 0 {
			*run[0].cursor.batchBytes = 1 << bits.Len32(uint32(largest-1))
		}
	}
}

// batchBytesOf returns the batch size variable that the cursors of a topic share.
func (s *Set) batchBytesOf(topic string) *int32 {
	if s.batchBytes[topic] == nil {
		s.batchBytes[topic] = new(int32)
	}
	return s.batchBytes[topic]
}

// Bound sets the byte limits of a request's partitions. The normal limit is partitionBytes. A partition whose batches
// are larger gets its batch size as the limit, capped at the argument most. Bound reports whether any limit exceeds
// partitionBytes.
func (r *Request) Bound(partitionBytes, most int32) (exceeds bool) {
	for i := range r.items {
		if it := &r.items[i]; it.batchBytes <= partitionBytes {
			it.batchBytes = 0
		} else {
			it.batchBytes = min(it.batchBytes, most)
			exceeds = exceeds || it.batchBytes > partitionBytes
		}
	}
	return exceeds
}

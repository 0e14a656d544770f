// SPDX-License-Identifier: Apache-2.0

package fetchstate

import "math/bits"

// A broker returns a batch that exceeds the partition's byte limit only if it is the first batch of the response. With
// hundreds of partitions, each partition's share of the memory is smaller than a typical batch, so a whole fetch would
// return only one batch. Each partition therefore requests at least the batch size of its topic. A batch would be
// returned whole anyway.

const (
	lengthEnd     = 12      // a batch's length field counts the bytes from this position on
	maxBatchBytes = 1 << 29 // larger batches count as this size
)

// noteBatches records the batch size of each topic with records: the largest first batch of any of its partitions. The
// size is rounded up to a power of two, because each change must be sent to the fetch session.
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

// Bound raises the byte limit of each partition whose batches exceed partitionBytes to its batch size, up to most. It
// reports whether it has raised any.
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

// SPDX-License-Identifier: Apache-2.0

package fetchstate

import "math/bits"

// A broker returns a batch that is larger than the partition's bound only if it is the first of its answer. With hundreds of
// partitions, each one's share of the memory is less than a producer's usual batch, and a fetch would bring one batch in all.
// So a partition is asked for at least as much as the batches of its topic have. Each would come whole anyway.

const (
	lengthEnd = 12      // the length of a batch counts its bytes from here on
	mostBatch = 1 << 29 // a longer one counts as that
)

// noteBatches notes for each topic with records the largest of the first batches of its partitions. The size is rounded up to
// a power of two, since a session has to be told of each change.
func (s *Set) noteBatches(items []Item, answers []*Answer) {
	if answers == nil {
		return
	}
	for run := range byTopic(items) {
		var largest int32
		for _, a := range answers[:len(run)] {
			if a != nil {
				largest = max(largest, a.first)
			}
		}
		if answers = answers[len(run):]; largest > 0 {
			*run[0].cursor.batchBytes = 1 << bits.Len32(uint32(largest-1))
		}
	}
}

// batchBytesOf returns where the cursors of a topic have the size of its batches.
func (s *Set) batchBytesOf(topic string) *int32 {
	if s.batchBytes[topic] == nil {
		s.batchBytes[topic] = new(int32)
	}
	return s.batchBytes[topic]
}

// Bound keeps the sizes of batches that exceed the bound of a partition, up to most bytes. It reports whether there are any.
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

// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"cmp"
	"maps"
	"slices"
)

// commitBytes limits the size of the offsets in one commit request. The coordinator writes them as one batch, and
// brokers accept batches of 1 MiB by default.
const commitBytes = 512 << 10

// splitOffsets splits offsets into groups that fit into one request each. Partitions with the same number stay
// together, because they are inputs of the same tasks.
func splitOffsets(group string, offsets map[Partition]Position) []map[Partition]Position {
	parts := slices.SortedFunc(maps.Keys(offsets), func(x, y Partition) int {
		return cmp.Or(cmp.Compare(x.Num, y.Num), cmp.Compare(x.Topic, y.Topic))
	})
	var all []map[Partition]Position
	size := 0
	for i, p := range parts {
		if i == 0 || size > commitBytes && p.Num != parts[i-1].Num {
			all, size = append(all, map[Partition]Position{}), 0
		}
		all[len(all)-1][p] = offsets[p]
		size += len(group) + len(p.Topic) + len(offsets[p].Metadata) + 100 // 100 for the overhead of a record
	}
	return all
}

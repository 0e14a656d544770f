// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"cmp"
	"maps"
	"slices"
)

// commitBytes bounds the offsets of one commit request. A coordinator writes them as one
// batch, for which brokers take 1 MiB by default.
const commitBytes = 512 << 10

// portions cuts offsets into those of one request each. Partitions of one number stay
// together: they are inputs of the same tasks.
func portions(group string, offsets map[Partition]Position) []map[Partition]Position {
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
		size += len(group) + len(p.Topic) + len(offsets[p].Metadata) + 100 // and what a record takes
	}
	return all
}

// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"math"
	"unicode/utf16"
)

// PartitionFor returns the partition of an internal topic that holds the state for id. As in Kafka, it is the absolute
// value of Java's String.hashCode (over UTF-16 code units, with 0 for math.MinInt32) modulo partitions.
func PartitionFor(id string, partitions int32) int32 {
	if partitions <= 0 {
		return 0
	}
	var h int32
	for _, u := range utf16.Encode([]rune(id)) {
		h = 31*h + int32(u)
	}
	if h == math.MinInt32 {
		h = 0
	}
	return max(h, -h) % partitions
}

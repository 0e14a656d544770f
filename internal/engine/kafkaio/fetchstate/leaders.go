// SPDX-License-Identifier: Apache-2.0

package fetchstate

import "time"

// TopicLeaders is the cluster's answer about the partitions of a topic. It does not change.
type TopicLeaders struct {
	ID         [16]byte // zero if the brokers have no topic ids
	Partitions []Leader // by number
	Asked      time.Time
}

// A Leader is the broker that leads a partition, and the epoch in which it does.
type Leader struct {
	Node  int32 // -1 if there is none now
	Epoch int32 // -1 if unknown
}

// Of returns the leader of a partition. A nil TopicLeaders knows none.
func (t *TopicLeaders) Of(num int32) Leader {
	if t == nil || num < 0 || int(num) >= len(t.Partitions) {
		return Leader{-1, -1}
	}
	return t.Partitions[num]
}

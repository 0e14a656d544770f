// SPDX-License-Identifier: Apache-2.0

package fetchstate

import "time"

// TopicLeaders is an immutable snapshot of the partition leaders of a topic.
type TopicLeaders struct {
	ID         [16]byte // zero if the brokers have no topic ids
	Partitions []Leader // by number
	Asked      time.Time
}

// A Leader is the broker that leads a partition, with its leader epoch.
type Leader struct {
	Node  int32 // -1 if there is none now
	Epoch int32 // -1 if unknown
}

// Of returns the leader of a partition. For a nil TopicLeaders, every leader is unknown.
func (t *TopicLeaders) Of(num int32) Leader {
	if t == nil || num < 0 || int(num) >= len(t.Partitions) {
		return Leader{-1, -1}
	}
	return t.Partitions[num]
}

// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"fmt"
	"slices"
	"strings"
)

// throttleOptions limit the copying of replicas that are not in sync. kafka-reassign-partitions sets them.
var throttleOptions = []Option{
	{
		Topic: "follower.replication.throttled.replicas", Type: typeList, rule: throttledReplicas,
		Doc: "The followers, as partition:broker or *, to which follower.replication.throttled.rate applies.",
	},
	{
		Topic: "leader.replication.throttled.replicas", Type: typeList, rule: throttledReplicas,
		Doc: "The leaders, as partition:broker or *, to which leader.replication.throttled.rate applies.",
	},
	{
		Broker: "follower.replication.throttled.rate", Type: typeLong, none: true, max: noLimit, Unlisted: true,
		Doc: "Bytes per second that a broker copies into its throttled replicas while they are not in sync.",
	},
	{
		Broker: "leader.replication.throttled.rate", Type: typeLong, none: true, max: noLimit, Unlisted: true,
		Doc: "Bytes per second that a broker sends from its throttled replicas to followers that are not in sync.",
	},
}

// Throttled is a set of the replicas of one topic.
type Throttled struct {
	all      bool
	replicas map[[2]int32]bool // partition and broker
}

func parseThrottled(value string) Throttled {
	t := Throttled{all: value == "*"}
	for _, e := range Elements(value) {
		var partition, node int32
		if _, err := fmt.Sscanf(e, "%d:%d", &partition, &node); err != nil {
			continue
		}
		if t.replicas == nil {
			t.replicas = make(map[[2]int32]bool)
		}
		t.replicas[[2]int32{partition, node}] = true
	}
	return t
}

// Has reports whether the set has the replica of a partition on a broker.
func (t Throttled) Has(partition, node int32) bool {
	return t.all || t.replicas[[2]int32{partition, node}]
}

func throttledReplicas(name, value string) error {
	wrong := func(e string) bool {
		partition, node, _ := strings.Cut(e, ":")
		return e != "" && (partition == "" || node == "" || strings.Trim(partition+node, "0123456789") != "")
	}
	if list := Elements(value); value != "*" && slices.ContainsFunc(list, wrong) {
		return invalid(name, "["+strings.Join(list, ", ")+"]",
			name+" must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...")
	}
	return nil
}

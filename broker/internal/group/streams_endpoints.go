// SPDX-License-Identifier: Apache-2.0

package group

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// An endpoint is the address at which an instance serves interactive queries.
type endpoint struct {
	host string
	port uint16
}

type (
	endpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
	activePartitions   = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	standbyPartitions  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
)

// outdateEndpoints begins a new endpoint epoch, so that all members receive the endpoints again.
func (s *streamsGroup) outdateEndpoints() {
	s.endpointEpoch, s.endpoints = (s.endpointEpoch+1)&math.MaxInt32, nil
}

// partitionsByEndpoint returns the input partitions of the tasks at each endpoint. Responses share the result.
func (s *streamsGroup) partitionsByEndpoint() []endpointPartitions {
	if s.endpoints != nil {
		return s.endpoints
	}
	var order []endpoint
	hosted := make(map[endpoint]tasks.Set)
	for _, id := range s.ids() {
		m := s.members[id]
		if m.endpoint == nil {
			continue
		}
		if hosted[*m.endpoint] == nil {
			hosted[*m.endpoint], order = make(tasks.Set), append(order, *m.endpoint)
		}
		for task, role := range m.assigned {
			hosted[*m.endpoint][task] = max(role, hosted[*m.endpoint][task])
		}
	}
	s.endpoints = make([]endpointPartitions, len(order))
	for i, at := range order {
		e := &s.endpoints[i]
		e.UserEndpoint = kmsg.Endpoint{Host: at.host, Port: at.port}
		e.ActivePartitions = s.inputsOf(hosted[at].List(tasks.Active))
		for _, p := range s.inputsOf(hosted[at].List(tasks.Standby, tasks.Warmup)) {
			e.StandbyPartitions = append(e.StandbyPartitions, standbyPartitions(p))
		}
	}
	return s.endpoints
}

// inputsOf returns the partitions that the tasks in list read. An input topic may have fewer partitions than its
// subtopology has tasks.
func (s *streamsGroup) inputsOf(list []kmsg.TaskIDs) (inputs []activePartitions) {
	for _, of := range list {
		for _, topic := range s.layout.Parts[of.SubtopologyID].Inputs {
			if n, _ := slices.BinarySearch(of.Partitions, s.seen.partitionCount(topic)); n > 0 {
				inputs = append(inputs, activePartitions{Topic: topic, Partitions: of.Partitions[:n]})
			}
		}
	}
	return inputs
}

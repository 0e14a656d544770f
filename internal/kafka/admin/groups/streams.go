// SPDX-License-Identifier: Apache-2.0

package groups

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Thread holds the extra details of a member of a streams group (KIP-1071). Tasks are named as in Kafka Streams:
// "1_0" is partition 0 of subtopology 1.
type Thread struct {
	Process  string   `json:"process"`
	Endpoint string   `json:"endpoint,omitempty"` // application.server
	Stale    bool     `json:"stale,omitempty"`    // it runs an older topology than the group
	Active   []string `json:"active"`
	Standby  []string `json:"standby"`
	Warmup   []string `json:"warmup"`
}

// describeStreams describes a streams group. franz-go has no method for that, and cannot route the request to the
// coordinator.
func describeStreams(ctx context.Context, cl *kgo.Client, name string) (Group, error) {
	adm := kadm.NewClient(cl)
	coordinator := adm.FindGroupCoordinators(ctx, name)[name]
	if coordinator.Err != nil {
		return Group{}, coordinator.Err
	}
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}, IncludeTopologyDescription: true}
	resp, err := req.RequestWith(ctx, cl.Broker(int(coordinator.NodeID)))
	if err != nil {
		return Group{}, err
	}
	if len(resp.Groups) == 0 {
		return Group{}, kerr.GroupIDNotFound
	}
	d := &resp.Groups[0]
	if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
		return Group{}, err
	}
	if d.Topology == nil {
		d.Topology = new(kmsg.StreamsGroupDescribeResponseGroupTopology)
	}
	g := Group{Name: name, Type: "streams", State: d.State, Coordinator: coordinator.NodeID, Members: []Member{}, Topology: topologyOf(d)}
	if d.AssignorName != nil {
		g.Assignor = *d.AssignorName
	}
	inputs, err := inputPartitions(ctx, adm, d.Topology.Subtopologies)
	for i := range d.Members {
		g.Members = append(g.Members, streamsMember(&d.Members[i], d.Topology.Epoch, inputs))
	}
	return g, err
}

// inputPartitions returns the partitions that each task reads.
func inputPartitions(ctx context.Context, adm *kadm.Client, subs []subtopology) (map[string][]TopicPartition, error) {
	var names []string
	for i := range subs {
		names = append(names, inputsOf(&subs[i])...)
	}
	topics, err := adm.ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	inputs := make(map[string][]TopicPartition)
	for i := range subs {
		for _, name := range inputsOf(&subs[i]) {
			for p := range topics[name].Partitions {
				task := taskName(subs[i].SubtopologyID, p)
				inputs[task] = append(inputs[task], TopicPartition{name, p})
			}
		}
	}
	return inputs, nil
}

func streamsMember(m *kmsg.StreamsGroupDescribeResponseGroupMember, topologyEpoch int32, inputs map[string][]TopicPartition) Member {
	of := Member{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: m.MemberEpoch, Assigned: []TopicPartition{}, Thread: &Thread{
		Process: m.ProcessID, Stale: m.TopologyEpoch < topologyEpoch,
		Active: taskNames(m.Assignment.ActiveTasks), Standby: taskNames(m.Assignment.StandbyTasks), Warmup: taskNames(m.Assignment.WarmupTasks),
	}}
	if m.InstanceID != nil {
		of.Instance = *m.InstanceID
	}
	if e := m.UserEndpoint; e != nil {
		of.Thread.Endpoint = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
	}
	for _, task := range of.Thread.Active {
		of.Assigned = append(of.Assigned, inputs[task]...)
	}
	Sort(of.Assigned)
	return of
}

func taskName(subtopology string, partition int32) string {
	return fmt.Sprint(subtopology, "_", partition)
}

func taskNames(list []kmsg.TaskIDs) []string {
	names := []string{}
	for _, of := range list {
		for _, p := range slices.Sorted(slices.Values(of.Partitions)) {
			names = append(names, taskName(of.SubtopologyID, p))
		}
	}
	return names
}

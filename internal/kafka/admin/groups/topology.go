// SPDX-License-Identifier: Apache-2.0

package groups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Topology is the graph of the application of a streams group.
type Topology struct {
	// Described is false if the broker has no description of the processors (KIP-1331). In that case each subtopology
	// is a single node.
	Described     bool          `json:"described"`
	SubTopologies []SubTopology `json:"subTopologies"`
}

// A SubTopology is a part of a [Topology].
type SubTopology struct {
	Name   string `json:"name"`
	Global bool   `json:"global,omitempty"` // a global store: every instance runs it, and it has no tasks
	Nodes  []Node `json:"nodes"`
}

// A Node is a source, a processor or a sink.
type Node struct {
	Name   string   `json:"name"`
	Reads  []string `json:"reads,omitempty"`  // topics
	Writes []string `json:"writes,omitempty"` // topics
	Stores []string `json:"stores,omitempty"`
	To     []string `json:"to,omitempty"` // nodes
}

type subtopology = kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology

func topologyOf(d *kmsg.StreamsGroupDescribeResponseGroup) *Topology {
	if d.TopologyDescription == nil {
		return outline(d.Topology.Subtopologies)
	}
	t, topic := &Topology{Described: true, SubTopologies: []SubTopology{}}, fullTopicName(d)
	for _, s := range d.TopologyDescription.Subtopologies {
		if len(s.Nodes) > 0 {
			t.SubTopologies = append(t.SubTopologies, SubTopology{Name: s.SubtopologyID, Nodes: nodesOf(topic, s.Nodes...)})
		}
	}
	for _, s := range d.TopologyDescription.GlobalStores {
		t.SubTopologies = append(t.SubTopologies, SubTopology{Name: s.Source.Name, Global: true, Nodes: nodesOf(topic, s.Source, s.Processor)})
	}
	return t
}

func outline(subs []subtopology) *Topology {
	t := &Topology{SubTopologies: []SubTopology{}}
	for i, s := range subs {
		t.SubTopologies = append(t.SubTopologies, SubTopology{Name: s.SubtopologyID, Nodes: []Node{{
			Name: "subtopology " + s.SubtopologyID, Reads: inputsOf(&subs[i]), Writes: s.RepartitionSinkTopics, Stores: topicNames(s.StateChangelogTopics),
		}}})
	}
	return t
}

// fullTopicName returns a function that prefixes the name of a repartition topic with the group's id, which a topology
// description omits.
func fullTopicName(d *kmsg.StreamsGroupDescribeResponseGroup) func(string) string {
	internal := make(map[string]bool)
	for _, s := range d.Topology.Subtopologies {
		for _, t := range s.RepartitionSourceTopics {
			internal[t.Topic] = true
		}
	}
	return func(name string) string {
		if full := d.Group + "-" + name; internal[full] {
			return full
		}
		return name
	}
}

// nodesOf converts the nodes of a topology description. It drops references to successors that are not among these
// nodes, because brokers do not validate the references.
func nodesOf(topic func(string) string, described ...kmsg.TopologyDescriptionNode) (nodes []Node) {
	known := make(map[string]bool)
	for _, d := range described {
		known[d.Name] = true
	}
	for _, d := range described {
		n := Node{Name: d.Name, Stores: d.Stores, To: slices.DeleteFunc(d.Successors, func(name string) bool { return !known[name] })}
		for _, name := range d.SourceTopics {
			n.Reads = append(n.Reads, topic(name))
		}
		if d.SinkTopic != nil {
			n.Writes = []string{topic(*d.SinkTopic)}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func inputsOf(s *subtopology) []string {
	return append(topicNames(s.RepartitionSourceTopics), s.SourceTopics...)
}

func topicNames(topics []kmsg.TopicInfo) (names []string) {
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	return names
}

// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// Written returns the sorted topics that nodes write by name, including dead-letter topics but not repartition topics.
// policies are the application's default policies.
func Written(nodes []*Node, policies Policies) []string {
	topics := DeadLetters(nodes, policies)
	for _, n := range nodes {
		if n.Kind == Sink && !n.Internal && n.Topic != "" {
			topics = append(topics, n.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// DeadLetters returns the sorted dead-letter topics.
func DeadLetters(nodes []*Node, policies Policies) []string {
	var topics []string
	add := func(p *Policy) {
		if p != nil && p.Action == DeadLetter {
			topics = append(topics, p.Topic)
		}
	}
	for i := range policies {
		add(&policies[i])
	}
	for _, n := range nodes {
		add(n.Policy)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Written is [Written] for the plan's nodes.
func (p *Plan) Written(policies Policies) []string { return Written(p.nodes(), policies) }

// DeadLetters is [DeadLetters] for the plan's nodes.
func (p *Plan) DeadLetters(policies Policies) []string { return DeadLetters(p.nodes(), policies) }

func (p *Plan) nodes() []*Node {
	var nodes []*Node
	for _, sub := range slices.Concat(p.Subs, p.Globals) {
		nodes = append(nodes, sub.Nodes...)
	}
	return nodes
}

// TableTopics returns the sorted topics that must keep the last record of each key: the topics that a table reads, and
// the topics that only tables write. Windowed tables do not count as writers, because their rows expire.
func TableTopics(nodes []*Node) []string {
	var topics []string
	for _, n := range nodes {
		if n.Kind == Source && n.Table {
			topics = append(topics, n.Topic)
		}
	}
	for topic, sinks := range sinksByTopic(nodes) {
		if !slices.ContainsFunc(sinks, func(n *Node) bool { return !n.Table || n.Windowed }) {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// TableTopics is [TableTopics] of the plan's nodes.
func (p *Plan) TableTopics() []string { return TableTopics(p.nodes()) }

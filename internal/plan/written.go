// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// Written lists the topics that steps write by their names, in order, those of dead
// letters among them; policies are the application's. Repartition topics are not in it.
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

// DeadLetters lists the topics of dead letters, in order.
func DeadLetters(nodes []*Node, policies Policies) []string {
	var topics []string
	bury := func(p *Policy) {
		if p != nil && p.Action == DeadLetter {
			topics = append(topics, p.Topic)
		}
	}
	for i := range policies {
		bury(&policies[i])
	}
	for _, n := range nodes {
		bury(n.Policy)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Written lists the topics that the plan's steps write by their names.
func (p *Plan) Written(policies Policies) []string { return Written(p.nodes(), policies) }

// DeadLetters lists the topics of dead letters of the plan's steps.
func (p *Plan) DeadLetters(policies Policies) []string { return DeadLetters(p.nodes(), policies) }

func (p *Plan) nodes() []*Node {
	var nodes []*Node
	for _, sub := range slices.Concat(p.Subs, p.Globals) {
		nodes = append(nodes, sub.Nodes...)
	}
	return nodes
}

// TableTopics lists the topics that must keep the last record of each key, in order: those that a table reads, and those that
// only tables write. Tables of windows do not count as writers, because their rows expire.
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

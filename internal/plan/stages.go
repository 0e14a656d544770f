// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"maps"
	"math"
	"slices"
)

// An input that waited for a hop which it feeds would take a round trip for each record. So the inputs of a sub-topology
// have stages. An input waits for those of its own stage and of higher ones, and runs ahead of lower ones:
//
//	drivers (2) --> subscriptions (1) --> answers (0) --> result <-- trips (0)
//	   |            cities (1) ------------^    |
//	   +---------------- earlier rows <---------+
//
// An operator that looks up a table of a higher stage would see its future, so the earlier rows of that table are kept.

// EarlierRows describes a table whose rows an operator looks up.
type EarlierRows struct {
	Table *Node // sends the table's changes
	// Keep adds the step and the store that keep the rows. Build calls it once, if the table runs ahead of the operator.
	Keep func()
	Kept bool
}

// stages has the stage of each origin. It lacks those of stage 0.
type stages map[string]int

// StageOf returns the stage of one of the topics that s reads.
func (s *Sub) StageOf(topic string) (stage int) {
	for _, n := range s.Sources {
		if n.Reads(topic) {
			stage = max(stage, s.order.stages[n.origin()])
		}
	}
	return stage
}

// StageAt returns the stage of a node: the lowest of the inputs whose records reach it.
func (s *Sub) StageAt(n *Node) int {
	stage := math.MaxInt
	for _, source := range n.inputs() {
		stage = min(stage, s.order.stages[source.origin()])
	}
	return stage
}

// MovesStreamTime reports whether the records of a topic move the stream time of their task. They do not if they are read
// first, or run ahead of all operators that go by it.
func (s *Sub) MovesStreamTime(topic string) bool {
	users, stage := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return !n.UsesStreamTime }), s.StageOf(topic)
	return !s.PrecedenceOf(topic).First && (len(users) == 0 || slices.ContainsFunc(users, func(n *Node) bool { return s.StageAt(n) >= stage }))
}

// A lead says that the stage of one origin is at least so much above that of another.
type lead struct {
	ahead, of string
	by        int
}

func leads(ahead, of []*Node, by int) (all []lead) {
	for _, a := range ahead {
		for _, b := range of {
			all = append(all, lead{a.origin(), b.origin(), by})
		}
	}
	return all
}

// findStages puts the inputs of each loop ahead of its hop, and keeps other inputs that meet together as far as that allows.
func findStages(p *Plan) stages {
	var required []lead
	for _, h := range p.Hops {
		if h.Loops {
			required = append(required, leads(h.Sources, []*Node{{Topic: h.Topic}}, 1)...)
		}
	}
	found, most := stages{}, len(required)
	if most == 0 {
		return found
	}
	found.raise(required, most)
	for _, wish := range wishedLeads(p.nodes()) {
		if slices.Contains(required, wish) {
			continue
		}
		if with := maps.Clone(found); with.raise(append(required, wish), most) {
			found, required = with, append(required, wish)
		}
	}
	return found
}

// wishedLeads returns what keeps inputs together, the most important first.
func wishedLeads(nodes []*Node) []lead {
	var tablesFirst, meeting, tablesNoFurther []lead
	users := map[*Store]*Node{}
	for _, n := range nodes {
		own := n.inputs()
		if n.Lookup != nil {
			tablesFirst = append(tablesFirst, leads(n.Lookup.Table.inputs(), own, 0)...)
			tablesNoFurther = append(tablesNoFurther, leads(own, n.Lookup.Table.inputs(), 0)...)
			continue
		}
		for _, st := range n.Stores {
			if users[st] == nil {
				users[st] = n
			}
			own = append(own, users[st].inputs()...)
		}
		if !n.Shortcut {
			meeting = append(meeting, leads(own, own, 0)...)
		}
	}
	return slices.Concat(tablesFirst, meeting, tablesNoFurther)
}

// raise raises stages until all leads hold. It reports false if they contradict each other: a stage then passes most.
func (s stages) raise(all []lead, most int) bool {
	for changed := true; changed; {
		changed = false
		for _, l := range all {
			if least := s[l.of] + l.by; least > most {
				return false
			} else if s[l.ahead] < least {
				s[l.ahead], changed = least, true
			}
		}
	}
	return true
}

// keepEarlierRows has the rows kept of the tables that run ahead of their readers. It reports whether the graph has grown.
func (p *Plan) keepEarlierRows() (grown bool) {
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			if e := n.Earlier; e != nil && !e.Kept && s.StageAt(e.Table) > s.StageAt(n) {
				e.Kept, grown = true, true
				e.Keep()
			}
		}
	}
	return grown
}

// LoopTo returns the name of a repartition topic by which records reach the node later from an input of the node direct,
// or "". An operator that gets both would get the direct records a round trip early. The two may be one node.
func (g *Graph) LoopTo(direct, later *Node) string {
	f, own := newFlows(g.Nodes), direct.inputs()
	for _, source := range later.inputs() {
		isOwn := func(n *Node) bool {
			return n != source && slices.ContainsFunc(own, func(in *Node) bool { return in.origin() == n.origin() })
		}
		if source.Internal && (direct == later || !slices.Contains(own, source)) && slices.ContainsFunc(f.sources(source), isOwn) {
			return source.Topic[len(g.App)+1 : len(source.Topic)-len("-repartition")]
		}
	}
	return ""
}

// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"maps"
	"math"
	"slices"
)

// The inputs of a task normally wait for each other, so that they can be merged in event-time order. But an input may
// feed a loop: a path of repartition topics that leads back to its own sub-topology. If the input waited for that loop,
// every record would need a round trip through the broker. So each input has a stage. It waits for inputs of the same
// or a higher stage, and runs ahead of inputs of a lower stage. For example, with the stages in parentheses:
//
//	drivers (2) --> subscriptions (1) --> responses (0) --> result <-- trips (0)
//	   |            cities (1) --------------^    |
//	   +---------------- earlier rows <-----------+
//
// An operator that looks up a table of a higher stage would see rows from the future, so earlier versions of that
// table's rows are kept. Records that would reach an operator before the records they must be combined with take a
// [Detour].

// stages maps each origin (the topic or pattern of a source) to its stage. Origins of stage 0 are omitted.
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

// StageAt returns the stage of a node: the lowest stage among the inputs whose records reach it.
func (s *Sub) StageAt(n *Node) int { return slices.Min(append(s.order.stages.of(n), math.MaxInt)) }

// of returns the distinct stages of the inputs whose records reach a node, in ascending order.
func (s stages) of(n *Node) (all []int) {
	for _, source := range n.inputs() {
		all = append(all, s[source.origin()])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// StreamTimeStages returns the stages of the operators that use stream time, in ascending order. Each stage has its own
// stream time.
func (s *Sub) StreamTimeStages() (all []int) {
	for _, n := range s.Nodes {
		if n.UsesStreamTime {
			all = append(all, s.StageAt(n))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// MovesStreamTime reports whether the records of a topic advance a stream time of their task. They do not if:
//   - the topic has [Precedence.First];
//   - no operator of the topic's stage uses stream time; or
//   - it is an unordered repartition topic whose records reach no operator that uses stream time.
func (s *Sub) MovesStreamTime(topic string) bool {
	if len(s.StreamTimeStages()) == 0 {
		return !s.PrecedenceOf(topic).First
	}
	return slices.ContainsFunc(s.Sources, func(source *Node) bool { return source.Reads(topic) && s.movesTimeOf(source, s.Nodes) })
}

// movesTimeOf reports whether the records of source advance the stream time that one of nodes uses.
func (s *Sub) movesTimeOf(source *Node, nodes []*Node) bool {
	isSource := func(n *Node) bool { return n.origin() == source.origin() }
	return !s.precedence[source.origin()].First && slices.ContainsFunc(nodes, func(n *Node) bool {
		return n.UsesStreamTime && s.StageAt(n) == s.StageAt(source) && (!s.order.unordered[source.Topic] || slices.ContainsFunc(n.inputs(), isSource))
	})
}

// A constraint requires that stage(c.ahead) >= stage(c.of) + c.by. The first two fields are origins.
type constraint struct {
	ahead, of string
	by        int
}

func constraints(ahead, of []*Node, by int) (all []constraint) {
	for _, a := range ahead {
		for _, b := range of {
			all = append(all, constraint{a.origin(), b.origin(), by})
		}
	}
	return all
}

// findStages gives the inputs of each loop a higher stage than the loop's topic. Where it can, it also gives the same
// stage to inputs that are combined with each other.
func findStages(p *Plan) stages {
	var required []constraint
	for _, h := range p.Hops {
		if h.Loops {
			required = append(required, constraints(h.Sources, []*Node{{Topic: h.Topic}}, 1)...)
		}
	}
	found, most := stages{}, len(required)
	if most == 0 {
		return found
	}
	found.raise(required, most)
	for _, preferred := range preferredConstraints(p.nodes()) {
		if slices.Contains(required, preferred) {
			continue
		}
		if with := maps.Clone(found); with.raise(append(required, preferred), most) {
			found, required = with, append(required, preferred)
		}
	}
	return found
}

// preferredConstraints returns the optional constraints that keep combined inputs at the same stage, the most important
// first.
func preferredConstraints(nodes []*Node) []constraint {
	var tablesFirst, meeting, tablesNoFurther []constraint
	users := map[*Store]*Node{}
	for _, n := range nodes {
		own := n.inputs()
		if n.Lookup != nil {
			tablesFirst = append(tablesFirst, constraints(n.Lookup.Table.inputs(), own, 0)...)
			tablesNoFurther = append(tablesNoFurther, constraints(own, n.Lookup.Table.inputs(), 0)...)
			continue
		}
		for _, st := range n.Stores {
			if users[st] == nil {
				users[st] = n
			}
			own = append(own, users[st].inputs()...)
		}
		if !n.Shortcut {
			meeting = append(meeting, constraints(own, own, 0)...)
		}
	}
	return slices.Concat(tablesFirst, meeting, tablesNoFurther)
}

// raise increases stages until all constraints hold. It returns false if a stage exceeds the limit most, which means
// that the constraints contradict each other.
func (s stages) raise(all []constraint, most int) bool {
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

// keepEarlierRows adds stores for earlier row versions to the tables that run ahead of their readers. It reports
// whether the graph has grown.
func (p *Plan) keepEarlierRows() (grown bool) {
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			if keep := n.KeepEarlier; keep != nil && s.StageAt(n.LooksUp) > s.StageAt(n) {
				n.KeepEarlier, grown = nil, true
				keep()
			}
		}
	}
	return grown
}

// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"maps"
	"slices"
)

// A Hop is an ordered repartition topic: its reader restores event-time order, because a downstream operator depends on
// that order. An output topic that the application reads back can be a Hop too. Package order implements the ordering.
type Hop struct {
	Topic   string
	Writers []Writer
	Sources []*Node // the sources whose records reach a sink of the topic within their task
	Causes  []*Node // Sources, plus the sources that advance the stream time of an operator upstream of those sinks
	Timers  []*Node // the operators upstream of those sinks that emit when other tasks advance their watermark
	// Loops is true if the sub-topology that reads the topic also writes it, directly or through others.
	Loops  bool
	Direct bool // see [Node.Direct]
	// Combined is the aggregation after the topic, if the writer may pre-aggregate records for it. See [Partials].
	Combined *Node
}

// A Writer is a sink with one stage of its input (see [Sub.StageOf]). Each Writer writes its own records in order.
type Writer struct {
	Sub   *Sub
	Sink  *Node
	Stage int
}

// An ordering holds the event-time ordering rules that all sub-topologies of a plan share.
type ordering struct {
	flows     flows
	hops      map[string]*Hop  // by topic
	places    map[string]int32 // see [Sub.PlaceOf]; by source topic or topic pattern
	unordered map[string]bool  // repartition topics whose order does not matter, and which are therefore not hops
	stages    stages
	rules     map[*Node]TimeRule
	timers    map[*Sub][]*Node
	awaiting  map[*Sub][]*Node // see findAwaiting
}

// Hop returns the Hop of a topic, or nil if the topic is not ordered.
func (s *Sub) Hop(topic string) *Hop { return s.order.hops[topic] }

// WritesHops reports whether s writes an ordered repartition topic.
func (s *Sub) WritesHops() bool { return s.writes(func(*Hop) bool { return true }) }

// WritesDirect reports whether s writes an ordered repartition topic with Direct set.
func (s *Sub) WritesDirect() bool { return s.writes(func(h *Hop) bool { return h.Direct }) }

func (s *Sub) writes(match func(*Hop) bool) bool {
	return slices.ContainsFunc(s.Nodes, func(n *Node) bool { return n.Kind == Sink && s.Hop(n.Topic) != nil && match(s.Hop(n.Topic)) })
}

// HopTimers returns the Timers of the hops that s writes.
func (s *Sub) HopTimers() []*Node { return s.order.timers[s] }

// ReadsHops reports whether s reads an ordered repartition topic.
func (s *Sub) ReadsHops() bool {
	return slices.ContainsFunc(s.Sources, func(n *Node) bool { return s.Hop(n.Topic) != nil })
}

// PlaceOf returns the tie-break position of a topic that s reads, among all sources of the plan. At equal event times
// the lower position comes first. The topics of a pattern share one position.
func (s *Sub) PlaceOf(topic string) (place int32) {
	for _, n := range s.Sources {
		if n.Reads(topic) {
			place = max(place, s.order.places[n.origin()])
		}
	}
	return place
}

// findOrder fills in the hops of a plan, and the ordering of its sub-topologies.
func (g *Graph) findOrder(p *Plan, f flows, root func(*Node) *Node, precedence map[string]Precedence) {
	subs := map[*Node]*Sub{}
	o := &ordering{flows: f, hops: map[string]*Hop{}, places: map[string]int32{}, unordered: map[string]bool{}}
	for _, s := range slices.Concat(p.Subs, p.Globals) {
		s.order = o
		for _, n := range s.Nodes {
			subs[n] = s
		}
	}
	for i, origin := range slices.SortedFunc(maps.Keys(f.readers), func(a, b string) int {
		return cmp.Or(cmp.Compare(precedence[a].Rank, precedence[b].Rank), cmp.Compare(a, b))
	}) {
		o.places[origin] = int32(i)
	}
	for _, n := range g.Nodes {
		topic := n.Topic
		if len(f.writers[topic]) == 0 || o.hops[topic] != nil || !f.passesOn(f.writers[topic][0]) {
			continue
		}
		if o.unordered[topic] = !f.needsOrder(f.readers[topic]); o.unordered[topic] {
			continue
		}
		h := &Hop{Topic: topic, Direct: f.readers[topic][0].Direct}
		for _, sink := range f.writers[topic] {
			h.Sources = union(h.Sources, sink.inputs())
			h.Loops = h.Loops || f.feeds(root(f.readers[topic][0]), root(sink), g.Nodes, root)
		}
		o.hops[topic], p.Hops = h, append(p.Hops, h)
	}
	o.stages = findStages(p)
	for _, h := range p.Hops {
		for _, sink := range f.writers[h.Topic] {
			for _, stage := range o.stages.of(sink) {
				h.Writers = append(h.Writers, Writer{subs[sink], sink, stage})
			}
			s := subs[sink]
			h.Causes = union(h.Causes, slices.DeleteFunc(slices.Clone(s.Sources), func(source *Node) bool {
				return !slices.Contains(sink.inputs(), source) && !s.movesTimeOf(source, sink.inOrder())
			}))
		}
	}
	p.Hops = o.causesFirst(p.Hops)
	o.findTimeRules(p, f)
	o.findAwaiting(p, f, subs)
	o.findCombined(p, f, subs)
}

// causesFirst sorts hops so that each comes after the hops that its Causes read.
func (o *ordering) causesFirst(hops []*Hop) (sorted []*Hop) {
	seen := map[*Hop]bool{nil: true}
	var add func(h *Hop)
	add = func(h *Hop) {
		if seen[h] {
			return
		}
		seen[h] = true
		for _, source := range h.Causes {
			add(o.hops[source.Topic])
		}
		sorted = append(sorted, h)
	}
	for _, h := range hops {
		add(h)
	}
	return sorted
}

// union returns the first list, extended by the nodes of the second that it lacks.
func union(all, more []*Node) []*Node {
	for _, n := range more {
		if !slices.Contains(all, n) {
			all = append(all, n)
		}
	}
	return all
}

// needsOrder reports whether any result depends on the order of the records of sources. After a foreign-key join, the
// final rows of tables are the same in any order, so only the streams of those tables' changes can depend on it.
func (f flows) needsOrder(sources []*Node) bool {
	downstream := f.downstream(sources)
	if slices.ContainsFunc(downstream, func(n *Node) bool { return f.lookedUp[n] }) {
		return true
	}
	if slices.ContainsFunc(sources, (*Node).readsForeignKeys) {
		return slices.ContainsFunc(downstream, func(n *Node) bool { return n.Op == TableChanges && f.needsOrder(n.Children) })
	}
	return slices.ContainsFunc(downstream, func(n *Node) bool { return n.Remembers() && !n.IgnoresOrder })
}

// readsForeignKeys reports whether n reads the subscription topic or the response topic of a foreign-key join.
func (n *Node) readsForeignKeys() bool {
	return n.Returns || slices.ContainsFunc(n.Children, func(c *Node) bool {
		return slices.ContainsFunc(c.Stores, func(s *Store) bool { return s.Rows.Foreign != nil && s.Rows.Foreign.Subscriptions == n.Topic })
	})
}

// downstream returns nodes and all nodes that their records reach, also across repartition topics.
func (f flows) downstream(nodes []*Node) []*Node {
	all, seen := slices.Clone(nodes), map[*Node]bool{}
	for i := 0; i < len(all); i++ {
		next := all[i].Children
		if all[i].Kind == Sink && f.passesOn(all[i]) {
			next = f.readers[all[i].Topic]
		}
		for _, n := range next {
			if !seen[n] {
				all, seen[n] = append(all, n), true
			}
		}
	}
	return all
}

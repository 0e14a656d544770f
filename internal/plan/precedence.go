// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"math"
	"slices"
)

// A Lookup describes the table side of a stream-table join.
type Lookup struct {
	Table *Node // emits the table's changes
	AsOf  bool  // the join picks the version of the row that was valid at the record's time
}

// A Precedence is the priority of a topic when inputs are merged by event time.
type Precedence struct {
	// Rank breaks ties between equal times, lowest first. Tables have rank 0 and streams at least 1. A stream ranks
	// higher than the sources of the tables that it is joined with.
	Rank int
	// First is true if the topic is read to its end before any other. That is done if the times of a table and of the
	// stream that joins it cannot be compared: the topic only fills tables and declares no event time, while the stream
	// takes its time from a field.
	First bool
}

// PrecedenceOf returns the precedence of one of the topics that s reads.
func (s *Sub) PrecedenceOf(topic string) Precedence {
	p := Precedence{Rank: math.MinInt, First: true}
	for _, n := range s.Sources {
		if n.Reads(topic) {
			of := s.precedence[n.origin()]
			p = Precedence{max(p.Rank, of.Rank), p.First && of.First}
		}
	}
	return p
}

// A lookupSides lists the origins (topics or patterns) whose records reach only one side of a stream-table join.
type lookupSides struct{ table, stream []string }

// precedences returns the precedence of each origin.
func (g *Graph) precedences(f flows) map[string]Precedence {
	all := map[string]Precedence{}
	for _, n := range g.Nodes {
		if n.Kind == Source && !f.onlyFillsTables(n) {
			all[n.origin()] = Precedence{Rank: 1}
		}
	}
	var lookups []lookupSides
	for _, n := range g.Nodes {
		if n.Lookup == nil {
			continue
		}
		sides := f.sidesOf(n)
		lookups = append(lookups, sides)
		if n.Lookup.AsOf || !f.anySource(n, func(s *Node) bool { return s.Extracts }) {
			continue
		}
		for _, origin := range sides.table {
			if all[origin].Rank == 0 && !f.declaresTime(origin) {
				all[origin] = Precedence{First: true}
			}
		}
	}
	for range lookups { // enough rounds for the longest chain of joins; a cycle has no correct order
		for _, sides := range lookups {
			sides.raise(all)
		}
	}
	return all
}

// raise gives the stream's origins a higher Rank than the table's origins, and clears First for the stream's origins.
func (s lookupSides) raise(all map[string]Precedence) {
	least := 0
	for _, origin := range s.table {
		least = max(least, all[origin].Rank+1)
	}
	for _, origin := range s.stream {
		all[origin] = Precedence{Rank: max(least, all[origin].Rank)}
	}
}

func (f flows) sidesOf(join *Node) lookupSides {
	table, stream := f.sources(join.Lookup.Table), f.sources(join)
	return lookupSides{originsWithout(table, stream), originsWithout(stream, table)}
}

func originsWithout(sources, others []*Node) (origins []string) {
	for _, n := range sources {
		if !slices.ContainsFunc(others, func(other *Node) bool { return other.origin() == n.origin() }) {
			origins = append(origins, n.origin())
		}
	}
	return origins
}

func (f flows) anySource(n *Node, holds func(*Node) bool) bool {
	return slices.ContainsFunc(f.sources(n), holds)
}

// declaresTime reports whether any records of an origin have a declared time.
func (f flows) declaresTime(origin string) bool {
	return slices.ContainsFunc(f.readers[origin], func(n *Node) bool {
		return f.anySource(n, func(s *Node) bool { return s.DeclaresTime })
	})
}

// onlyFillsTables reports whether all records of a node become table rows without passing a stateful operator.
func (f flows) onlyFillsTables(n *Node) bool {
	next := n.Children
	switch {
	case n.Kind == Source && (n.Table || n.Returns) || n.Kind == Operator && n.Delete != nil:
		return true
	case slices.ContainsFunc(n.Stores, func(s *Store) bool { return s.Rows.Foreign != nil }): // subscriptions are rows too
		return true
	case n.LooksUp != nil && n.Lookup == nil && !n.HasWatermark(): // it joins tables
		return true
	case n.Remembers():
		return false
	case n.Kind == Sink && f.passesOn(n):
		next = f.readers[n.Topic]
	}
	return len(next) > 0 && every(next, f.onlyFillsTables)
}

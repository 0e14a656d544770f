// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A chunkPlanner decides which operators may emit a large set of due results in chunks, with commits in between. The
// chunks run before or after the record that made the results due (see [chunker]).
//
// Chunks reorder an operator's due rows relative to the rest of a record's work. That is allowed only if the two never
// meet in an operator, a store or a topic. Otherwise the operator emits all rows at once.
//
// Chunks that run before the record still change the order in two ways. Their results precede those of the record's
// punctuations. And a pattern with allowed lateness sorts them first among the events of their millisecond.
type chunkPlanner struct {
	sub     *plan.Sub
	chunks  *chunker
	clocks  *operatorClocks
	streams *streamClocks
}

// plan decides which operators may stop within a record of an input, and which may run their chunks before one.
func (cp *chunkPlanner) plan(in *input) {
	in.early = nil
	if cp.chunks.rows == 0 {
		return
	}
	oneTime := len(in.sources) == 1 || !in.extracts
	for _, s := range cp.chunks.ops {
		fed := in.feeds(s.node)
		switch {
		case s.Crowded == nil:
			s.mayWait = s.mayWait && (!fed || cp.isIndependent(s, in.hasSource))
		case !oneTime || s.Clock != nil && (!fed || s.Clock.Follows || s.Clock.LagMs > 0 || slices.ContainsFunc(s.node.Upstream()[1:], cp.mayBackdate)):
		case cp.isIndependent(s, func(n *plan.Node) bool { return in.hasSource(n) || cp.mayPunctuate(n) }):
			in.early = append(in.early, s)
		}
	}
}

// mayBackdate reports whether a node may emit records that are older than the record it has received.
func (cp *chunkPlanner) mayBackdate(n *plan.Node) bool {
	return n.OwnState || slices.ContainsFunc(cp.clocks.timed, func(h timed) bool { return h.node == n }) ||
		slices.ContainsFunc(n.Stores, func(st *plan.Store) bool { return st.Rules.Windows != "" })
}

// mayPunctuate reports whether a node may run after a record of any input.
func (cp *chunkPlanner) mayPunctuate(n *plan.Node) bool {
	return n.OwnState || slices.ContainsFunc(cp.streams.of(n).puncts.list, func(x *punctuation) bool { return x.node == n })
}

// isIndependent reports whether the results of s meet no other results of the nodes that the function runs selects, or
// of their downstream nodes.
func (cp *chunkPlanner) isIndependent(s *chunkedOp, runs func(*plan.Node) bool) bool {
	expires := func(n *plan.Node) bool { return s.Expires && !n.OwnState && shareStore(n, s.node) }
	isFirst := func(n *plan.Node) bool { return n == s.node || expires(n) && slices.Equal(n.Parents, s.node.Parents) }
	own := cp.reached(isFirst)
	for other := range cp.reached(runs) {
		if own[other] {
			continue
		}
		for n := range own {
			if isFirst(n) && (expires(other) || !shareStore(n, other)) {
				continue
			}
			if slices.Contains(n.Parents, other) || shareStore(n, other) || shareTopic(n, other) {
				return false
			}
		}
	}
	return true
}

// reached returns the nodes that the function from selects, and all nodes downstream of them.
func (cp *chunkPlanner) reached(from func(*plan.Node) bool) map[*plan.Node]bool {
	all := map[*plan.Node]bool{}
	for _, n := range cp.sub.Nodes { // parents come first
		if from(n) || slices.ContainsFunc(n.Parents, func(p *plan.Node) bool { return all[p] }) {
			all[n] = true
		}
	}
	return all
}

// shareStore reports whether two nodes have a store that one of them may change.
func shareStore(a, b *plan.Node) bool {
	if a.Use.Forgets && b.Use.Forgets {
		return false
	}
	return slices.ContainsFunc(a.Stores, func(st *plan.Store) bool { return slices.Contains(b.Stores, st) })
}

// shareTopic reports whether two nodes may write to one topic. A sink without a topic chooses one for each record.
func shareTopic(a, b *plan.Node) bool {
	return a.Kind == plan.Sink && b.Kind == plan.Sink && (a.Topic == b.Topic || a.Topic == "" || b.Topic == "")
}

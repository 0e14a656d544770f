// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// Merge adds a node that forwards the records of all the given streams.
func Merge(ends ...Stream) Stream {
	n := &plan.Node{Kind: plan.Operator, Op: "merge", Site: plan.Site(), Use: plan.Use{Forgets: true, BorrowsKeys: true, BorrowsHeaders: true}}
	n.Make = func(env plan.Env, outs []any) (any, error) { return Fan(env, n, ends[0].Types, outs), nil }
	merged := Stream{T: ends[0].T, Types: ends[0].Types, Keys: ends[0].Keys, Values: ends[0].Values}
	parents := make([]*plan.Node, len(ends))
	for i, s := range ends {
		if s.T != merged.T {
			for _, t := range []*processor.Topology{merged.T, s.T} {
				plan.GraphOf(t).Fail(plan.GraphOf(t).Place(n.Site), "the streams or tables that are combined here belong to different topologies: pass one of them through a topic")
			}
		}
		parents[i] = s.Node
		merged.Rekeyed = merged.Rekeyed || s.Rekeyed
	}
	merged.Node = plan.GraphOf(merged.T).Add(n, parents...)
	return merged
}

// Split adds a node after s that sends each record to one of n streams. choose returns that stream's index.
func (s *Stream) Split(n int, choose func(Record) int) []*Stream {
	node := &plan.Node{Kind: plan.Operator, Op: "split", Site: plan.Site(), Use: plan.Use{Forgets: true, BorrowsHeaders: true}}
	node.Make = func(env plan.Env, outs []any) (any, error) {
		here := PlaceOf(env, node)
		next := make([]Entry, len(outs)) // its only children are the n branches
		for i, o := range outs {
			next[i] = entryOf(here, o, s.Types)
		}
		var self Entry
		self = func(r Record) error {
			if here.Diverts() {
				return here.Trace(r, self)
			}
			here.Enter()
			return next[choose(r)](r)
		}
		return self, nil
	}
	split := *s
	split.Node = plan.GraphOf(s.T).Add(node, s.Node)
	branches := make([]*Stream, n)
	for i := range branches {
		branches[i] = new(split.Then("branch", "", s.Types, PassOn).Like(*s))
		branches[i].Node.Use = node.Use
	}
	return branches
}

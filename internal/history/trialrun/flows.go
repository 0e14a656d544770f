// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// flows finds what the results of nodes depend on.
type flows struct {
	nodes  []*plan.Node
	causes map[*plan.Node][]*plan.Node // the node itself, and all whose records or rows may affect its results
}

func newFlows(nodes []*plan.Node) flows {
	f, direct := flows{nodes, map[*plan.Node][]*plan.Node{}}, map[*plan.Node][]*plan.Node{}
	for _, n := range nodes {
		stores := slices.Concat(n.Stores, n.GlobalRows)
		direct[n] = slices.Concat(f.before(n), f.where(func(m *plan.Node) bool {
			return m == n.LooksUp || slices.ContainsFunc(stores, func(st *plan.Store) bool { return writesStore(m, st) })
		}))
		if n.Lookup != nil {
			direct[n] = append(direct[n], n.Lookup.Table)
		}
	}
	for _, n := range nodes {
		f.causes[n] = reach(n, func(n *plan.Node) []*plan.Node { return direct[n] })
	}
	return f
}

// reach returns a node and all that are reached from it by repeating next.
func reach(from *plan.Node, next func(*plan.Node) []*plan.Node) []*plan.Node {
	all, seen := []*plan.Node{from}, map[*plan.Node]bool{from: true}
	for i := 0; i < len(all); i++ {
		for _, n := range next(all[i]) {
			if !seen[n] {
				all, seen[n] = append(all, n), true
			}
		}
	}
	return all
}

func writesStore(n *plan.Node, st *plan.Store) bool {
	return n.Lookup == nil && slices.Contains(n.Stores, st)
}

func isCall(n *plan.Node) bool { return n.Calls != nil && !n.Calls.Batched }

func retriesLater(n *plan.Node) bool {
	return !n.Muted() && slices.ContainsFunc(n.Stores, func(st *plan.Store) bool { return st.Rows.Format == plan.RetryRows })
}

func (f flows) where(match func(*plan.Node) bool) []*plan.Node {
	return slices.DeleteFunc(slices.Clone(f.nodes), func(n *plan.Node) bool { return !match(n) })
}

// before returns the nodes that pass records to n, also through a topic.
func (f flows) before(n *plan.Node) []*plan.Node {
	if n.Kind != plan.Source {
		return n.Parents
	}
	return f.where(func(m *plan.Node) bool { return m.Kind == plan.Sink && m.Topic != "" && n.Reads(m.Topic) })
}

// causesOf returns the nodes that may affect any of the given ones.
func (f flows) causesOf(nodes []*plan.Node) []*plan.Node {
	return f.where(func(n *plan.Node) bool { return f.affects([]*plan.Node{n}, nodes...) })
}

// affects reports whether any of the causes may affect any of the other nodes.
func (f flows) affects(causes []*plan.Node, nodes ...*plan.Node) bool {
	return slices.ContainsFunc(nodes, func(n *plan.Node) bool {
		return slices.ContainsFunc(causes, func(c *plan.Node) bool { return slices.Contains(f.causes[n], c) })
	})
}

// memory returns how many ms older than a result of the writers a record of the sources can be and still affect it. It
// returns never if there is no such limit.
func (f flows) memory(sources, writers []*plan.Node) (ms int64) {
	for _, n := range f.causesOf(writers) {
		if n.Lookup != nil || !f.affects(sources, n) {
			continue
		}
		if n.OwnState {
			return never
		}
		if ms = later(ms, memoryOf(n)); ms == never {
			return never
		}
	}
	return ms
}

// later adds two durations or times, of which the second is not negative. The sum is at most never.
func later(at, by int64) int64 {
	if by == never || at > never-by {
		return never
	}
	return at + by
}

// memoryOf returns the reach that an operator adds, or never. It omits the grace period, because a trial measures how
// far its input is out of order.
func memoryOf(n *plan.Node) int64 {
	stores := slices.DeleteFunc(slices.Clone(n.Stores), onlyDelays)
	if len(stores) == 0 {
		return 0
	}
	st := slices.MaxFunc(stores, func(a, b *plan.Store) int { return cmp.Compare(a.ReachMs, b.ReachMs) })
	// Without fixed windows, as in sessions, patterns and DropDuplicates, each result may depend on the one before.
	if st.ReachMs == 0 || st.Rules.Windows == "" || n.Sessions {
		return never
	}
	return st.ReachMs - st.Rules.GraceMs
}

func onlyDelays(st *plan.Store) bool {
	return slices.Contains([]plan.RowFormat{plan.HeldRows, plan.WaitingRows, plan.UnmatchedRows, plan.RetryRows}, st.Rows.Format)
}

// updates reports whether a sink writes the successive values of rows, whose number and order may vary between runs. The
// second result is true if rows with different keys may end up under one key.
func (f flows) updates(sink *plan.Node) (updates, rekeyed bool) {
	isChanges := func(n *plan.Node) bool { return n.Op == plan.TableChanges }
	path := reach(sink, func(n *plan.Node) []*plan.Node {
		if isChanges(n) {
			return nil
		}
		return f.before(n)
	})
	updates = sink.Table || slices.ContainsFunc(path, func(n *plan.Node) bool { return isChanges(n) && !isFinal(n.Parents[0]) })
	return updates, !sink.Table &&
		slices.ContainsFunc(path, func(n *plan.Node) bool {
			return slices.Contains([]string{"map", "select-key", "flat-map", "process"}, n.Op)
		})
}

// isFinal reports whether the table that n emits has one change for each window, at its close.
func isFinal(n *plan.Node) bool {
	for suppressed := map[*plan.Node]bool{}; len(n.Parents) == 1 && n.Op != plan.TableChanges; n = n.Parents[0] {
		if len(n.Stores) > 0 && n.Stores[0].Rows.Format == plan.CountRows {
			return !n.Untimely
		}
		if len(n.Stores) > 0 && n.Stores[0].Rules.Windows != "" && n.UsesWatermark {
			return n.DelayMs > 0 || suppressed[n.ClosedBy]
		}
		suppressed[n] = true
	}
	return false
}

func windowOptions(store statestore.Core) (statestore.WindowOptions, bool) {
	w, ok := store.(interface {
		Options() statestore.WindowOptions
	})
	if !ok {
		return statestore.WindowOptions{}, false
	}
	return w.Options(), true
}

func sessionOptions(store statestore.Core) (statestore.SessionOptions, bool) {
	s, ok := store.(interface {
		Options() statestore.SessionOptions
	})
	if !ok {
		return statestore.SessionOptions{}, false
	}
	return s.Options(), true
}

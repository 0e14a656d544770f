// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"math"
	"slices"
)

// MostAheadMs is how far a record may be ahead of its neighbors, or of the wall clock, and still advance event time.
const MostAheadMs = 5 * 60_000

// An Instant is the point in event time that a task has reached with its current record. A task merges the records of
// all source partitions in event-time order.
type Instant struct {
	// Time is the highest event time of the source partition that the record comes from, or NoTime if unknown.
	Time int64
	// Ahead is true if the source record's timestamp is too far in the future (see [MostAheadMs]), and has therefore
	// not advanced Time.
	Ahead bool
	// First is true if the source record's topic has [Precedence.First]. Its effects do not advance stream time.
	First bool
	// Retimed is true if an operator in this task, or in an upstream task, has set a timestamp of its own. Once set, it
	// stays set for all records with the same Stage in this task.
	Retimed bool
	// Stage is the stage of the record's input; see [Sub.StageOf].
	Stage int
}

// A TimeRule defines how an operator's watermark, the event time that it has reached, is derived from the [Instant].
// With the zero value, the watermark is the highest timestamp of the operator's records, ignoring those that are too
// far in the future.
type TimeRule struct {
	// Bounded is true if a record's timestamp trails the instant by at most LagMs, unless the record was already late
	// in its source partition. The watermark then stays at least LagMs behind the instant.
	Bounded bool
	LagMs   int64
	// Follows is true if the watermark is exactly LagMs behind the instant, so that results are emitted at the instant
	// at which they are due.
	Follows bool
	// Origins lists the sources whose other partitions also advance the watermark. If it is empty, only the task's own
	// partitions do.
	Origins []*Node
	// Provisional is true if the zero TimeRule replaces this rule once [Instant.Retimed] is set.
	Provisional bool
}

// A Watermark applies a rule in one task.
type Watermark struct {
	At *Instant
	TimeRule
}

// Lapsed reports whether a provisional rule no longer holds.
func (w *Watermark) Lapsed() bool { return w.Provisional && w.At.Retimed }

// With returns the watermark that results from a record with the given timestamp.
func (w *Watermark) With(timestamp int64) int64 {
	if w.Follows && w.At.Time != NoTime && !w.Lapsed() {
		return max(w.At.Time-w.LagMs, 0)
	}
	return w.Limit(timestamp)
}

// Limit caps the given time at the highest watermark that the current record allows.
func (w *Watermark) Limit(at int64) int64 {
	if w.At.Time == NoTime || (!w.Bounded || w.Lapsed()) && !w.At.Ahead {
		return at
	}
	return min(at, max(w.At.Time-w.LagMs, 0))
}

// After returns at + ms, but never a negative time. It returns math.MaxInt64 (never) for a time later than LastTime.
func After(at, ms int64) int64 {
	if at > LastTime {
		return math.MaxInt64
	}
	return max(max(at, -1)+ms, 0)
}

// TimeRule returns the rule of a node of s.
func (s *Sub) TimeRule(n *Node) TimeRule { return s.order.rules[n] }

// A path summarizes all paths from the sources to a node.
type path struct {
	lagMs       int64 // the largest sum of DelayMs
	untimely    bool
	provisional bool // some path passes an operator with MayRetime
	hops        bool // some path passes an ordered repartition topic
}

// HasWatermark reports whether an operator closes windows or stops waiting by event time.
func (n *Node) HasWatermark() bool { return n.UsesWatermark || n.DelayMs > 0 }

// before returns the nodes that pass records to n in order.
func (o *ordering) before(n *Node, f flows) []*Node {
	if n.Kind == Source && o.hops[n.Topic] != nil {
		return f.writers[n.Topic]
	}
	return slices.DeleteFunc(slices.Clone(n.Parents), func(p *Node) bool { return p.Shortcut })
}

// pathTo returns the path summary of n. It memoizes the summaries of n and all upstream nodes in paths.
func (o *ordering) pathTo(n *Node, f flows, paths map[*Node]path) path {
	p, ok := paths[n]
	if ok {
		return p
	}
	if n.Kind == Source {
		p.hops = o.hops[n.Topic] != nil
		p.untimely = p.hops && n.Extracts || !p.hops && n.Internal
	}
	for _, up := range o.before(n, f) {
		from := o.pathTo(up, f, paths)
		p.lagMs, p.hops = max(p.lagMs, from.lagMs+up.DelayMs), p.hops || from.hops
		p.untimely = p.untimely || from.untimely || up.Untimely
		p.provisional = p.provisional || from.provisional || up.MayRetime
	}
	paths[n] = p
	return p
}

// findTimeRules computes the rules of all operators. An operator that delays its results or expires rows gets Follows
// if a downstream watermark relies on its timing. One that delays its results also gets Follows if a [Hop] or another
// delaying operator is upstream. A custom processor with timers always gets it, so that its timers fire between records,
// where the task can commit.
func (o *ordering) findTimeRules(p *Plan, f flows) {
	paths, nodes := map[*Node]path{}, p.nodes()
	o.rules, o.timers = map[*Node]TimeRule{}, map[*Sub][]*Node{}
	for _, n := range nodes {
		switch to := o.pathTo(n, f, paths); {
		case to.untimely:
		case n.Kind != Operator:
			o.rules[n] = TimeRule{Bounded: true, Provisional: to.provisional}
		case n.HasWatermark() || n.Expires:
			o.rules[n] = TimeRule{Bounded: true, LagMs: to.lagMs, Provisional: to.provisional}
		}
	}
	for n, rule := range o.rules {
		if n.DelayMs == 0 && !n.Expires {
			continue
		}
		later := slices.DeleteFunc(f.downstream(n.Children), func(d *Node) bool { return !d.HasWatermark() || !o.rules[d].Bounded })
		if n.Expires && len(later) == 0 {
			continue
		}
		if paths[n].hops || slices.ContainsFunc(later, func(d *Node) bool { return paths[d].hops }) {
			rule.Origins = o.origins(n)
		}
		rule.Follows = rule.Origins != nil || rule.LagMs > 0 || len(later) > 0 || n.OwnState
		o.rules[n] = rule
	}
	for _, n := range nodes {
		if rule := o.rules[n]; o.rules[n.ClosedBy].Follows {
			rule.Follows = true
			o.rules[n] = rule
		}
	}
	for _, h := range p.Hops {
		for _, w := range h.Writers {
			timers := slices.DeleteFunc(w.Sink.inOrder(), func(n *Node) bool { return o.rules[n].Origins == nil })
			h.Timers, o.timers[w.Sub] = union(h.Timers, timers), union(o.timers[w.Sub], timers)
		}
	}
}

// origins returns the sources whose records reach n. In place of a [Hop], it lists the sources that feed the Hop.
func (o *ordering) origins(n *Node) (all []*Node) {
	for next := n.inputs(); len(next) > 0; next = next[1:] {
		if h := o.hops[next[0].Topic]; h != nil {
			next = append(next, h.Sources...)
		} else if !slices.Contains(all, next[0]) {
			all = append(all, next[0])
		}
	}
	return all
}

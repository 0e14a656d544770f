// SPDX-License-Identifier: Apache-2.0

package plan

import "errors"

// A Trial is a run on a copy of the input, which must not act on the outside world.
type Trial struct {
	// Calls lets asynchronous operators call their functions.
	Calls bool
	// OriginalOffset returns the offset that a copied record has in its original topic. It is safe for concurrent use.
	OriginalOffset func(topic string, partition int32, offset int64) int64
	// WallTimer is called in place of starting a wall-clock timer of an operator. It is safe for concurrent use.
	WallTimer func(*Node)
}

// Muted reports whether n is in a trial and must not call the program's function.
func (n *Node) Muted() bool {
	return n.Trial != nil && (n.Op == "foreach" || n.Op == "peek" || n.Op == "map-values-async" && !n.Trial.Calls)
}

// InTrial reports whether the graph is between BeginTrial and the end of that trial.
func (g *Graph) InTrial() bool { return len(g.Nodes) > 0 && g.Nodes[0].Trial != nil }

// BeginTrial puts a graph that has been built into a trial: it has no connectors, and its sources read their topics
// from the start. The function end restores the graph.
func (g *Graph) BeginTrial(t *Trial) (end func(), _ error) {
	if g.runs || g.InTrial() {
		return nil, errors.New("the topology has been started, and a trial would mute it: build a new one for the trial")
	}
	restore := g.Isolate()
	for _, n := range g.Nodes {
		n.Trial = t
	}
	return func() {
		restore()
		g.runs = false
		for _, n := range g.Nodes {
			n.Trial = nil
		}
	}, nil
}

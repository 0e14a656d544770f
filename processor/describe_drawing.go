// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/plan"
)

// A drawing is a description as a graph whose nodes are operators, topics and stores.
type drawing struct {
	ids   map[string]string // the id of each node
	order []string          // the topics, in order of first use
}

func (d *Description) drawing() *drawing {
	g := &drawing{ids: map[string]string{}}
	for _, s := range d.SubTopologies {
		for _, n := range s.Nodes {
			g.id("n", n.Name)
			if t := n.topics(); t != "" && !slices.Contains(g.order, t) {
				g.order = append(g.order, t)
			}
		}
		for _, st := range s.Stores {
			g.id("s", st.Name)
		}
	}
	for _, t := range g.order {
		g.id("t", t)
	}
	return g
}

// topics returns the label of the topic or topic pattern of a source or sink.
func (n NodeDescription) topics() string {
	if n.Pattern != "" {
		return "topics " + n.Pattern
	}
	return n.Topic
}

// id returns the id of a node. kind is "n" for an operator, "t" for a topic and "s" for a store.
func (g *drawing) id(kind, name string) string {
	key := kind + " " + name
	if g.ids[key] == "" {
		g.ids[key] = kind + strconv.Itoa(len(g.ids))
	}
	return g.ids[key]
}

// Mermaid returns the description as a Mermaid flowchart, which GitHub and many wikis render.
func (d *Description) Mermaid() string {
	g := d.drawing()
	var b strings.Builder
	b.WriteString("flowchart TD\n")
	for _, t := range g.order {
		fmt.Fprintf(&b, "  %s[/\"%s\"/]\n", g.id("t", t), plan.MermaidText(t))
	}
	for i, s := range d.SubTopologies {
		fmt.Fprintf(&b, "  subgraph sub%d [\"%s\"]\n", i, plan.Qualified(s.Topology, s.Name))
		for _, n := range s.Nodes {
			fmt.Fprintf(&b, "    %s[\"%s\"]\n", g.id("n", n.Name), plan.MermaidText(n.Name))
		}
		for _, st := range s.Stores {
			fmt.Fprintf(&b, "    %s[(\"%s\")]\n", g.id("s", st.Name), st.Name)
		}
		b.WriteString("  end\n")
	}
	d.edges(g, func(from, to string, state bool) {
		arrow := "-->"
		if state {
			arrow = "-.-"
		}
		fmt.Fprintf(&b, "  %s %s %s\n", from, arrow, to)
	})
	return b.String()
}

// DOT returns the description as a Graphviz graph.
func (d *Description) DOT() string {
	g := d.drawing()
	var b strings.Builder
	fmt.Fprintf(&b, "digraph %q {\n  node [shape=box]\n", d.Application)
	for _, t := range g.order {
		fmt.Fprintf(&b, "  %s [label=%q, shape=cds]\n", g.id("t", t), t)
	}
	for i, s := range d.SubTopologies {
		fmt.Fprintf(&b, "  subgraph cluster_%d {\n    label=%q\n", i, plan.Qualified(s.Topology, s.Name))
		for _, n := range s.Nodes {
			fmt.Fprintf(&b, "    %s [label=%q]\n", g.id("n", n.Name), n.Name)
		}
		for _, st := range s.Stores {
			fmt.Fprintf(&b, "    %s [label=%q, shape=cylinder]\n", g.id("s", st.Name), st.Name)
		}
		b.WriteString("  }\n")
	}
	d.edges(g, func(from, to string, state bool) {
		style := ""
		if state {
			style = " [dir=none, style=dashed]"
		}
		fmt.Fprintf(&b, "  %s -> %s%s\n", from, to, style)
	})
	b.WriteString("}\n")
	return b.String()
}

// edges calls draw for each edge, in the order of the operators.
func (d *Description) edges(g *drawing, draw func(from, to string, state bool)) {
	for _, s := range d.SubTopologies {
		for _, n := range s.Nodes {
			me := g.id("n", n.Name)
			if t := n.topics(); t != "" && n.Kind == "source" {
				draw(g.id("t", t), me, false)
			}
			for _, to := range n.To {
				draw(me, g.id("n", to), false)
			}
			for _, st := range n.Stores {
				draw(me, g.id("s", st), true)
			}
			if t := n.topics(); t != "" && n.Kind == "sink" {
				draw(me, g.id("t", t), false)
			}
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"
)

// AddTopology returns a Graph that adds its nodes to a new topology of g's application.
func (g *Graph) AddTopology(name string) *Graph {
	t := &Graph{App: g.App, definition: g.definition, topology: name, site: Site()}
	taken := slices.IndexFunc(g.topologies, func(other *Graph) bool { return other.topology == name })
	switch err := CheckName(name); {
	case err != nil:
		g.Fail(t.site, "topology %q: %w", name, err)
	case g.topology != "":
		g.Fail(t.site, "topology %q is added to topology %q: add it to the topology that NewTopology returned", name, g.topology)
	case taken >= 0:
		g.Fail(t.site, "topology %q: the name is taken by the topology at %s", name, g.topologies[taken].site)
	default:
		g.topologies = append(g.topologies, t)
	}
	return t
}

// checkTopologies finds empty topologies, and topics and stores that would put operators of two topologies into one
// task. flow.Merge rejects edges between topologies.
func (g *Graph) checkTopologies() []error {
	var errs []error
	for _, t := range g.topologies {
		if t.added == 0 {
			errs = append(errs, fmt.Errorf("%s: topology %q has no source", t.site, t.topology))
		}
	}
	readers, users := map[string]*Node{}, map[*Store]*Node{}
	for _, n := range g.Nodes {
		if n.Kind == Source && !n.Internal {
			if other := claim(readers, n.origin(), n); other != nil {
				errs = append(errs, readTwice(n, other))
			}
		}
		for _, s := range n.Stores {
			if other := claim(users, s, n); other != nil {
				errs = append(errs, fmt.Errorf("%s: store %q is used here and at %s, and topologies share no state: "+
					"pass the rows through a topic, or put both operators into one topology", n.Place(), s.Name, other.Place()))
			}
		}
	}
	return errs
}

// claim makes n the owner of key, unless key has an owner. If that owner is in another topology, claim returns it.
func claim[K comparable](owners map[K]*Node, key K, n *Node) *Node {
	if owner := owners[key]; owner == nil {
		owners[key] = n
	} else if owner.Topology != n.Topology {
		return owner
	}
	return nil
}

func readTwice(n, other *Node) error {
	if n.Global && other.Global {
		return fmt.Errorf("%s: %s is a global table here and at %s: define the table once, and pass it to both topologies",
			n.Place(), n.reads(), other.Place())
	}
	return fmt.Errorf("%s: %s is read here and at %s, and an application has one offset per partition: "+
		"put both sources into one topology, or let one topology copy the records to a topic for the other", n.Place(), n.reads(), other.Place())
}

const inTopology = " in topology "

// Place returns the file and line that define the node, followed by the name of its topology if it has one. The name is
// needed because one function may build several topologies.
func (n *Node) Place() string { return place(n.Site, n.Topology) }

// Place returns a file and line with the topology of g, as [Node.Place] does.
func (g *Graph) Place(site string) string { return place(site, g.topology) }

func place(site, topology string) string {
	if topology == "" {
		return site
	}
	return site + inTopology + topology
}

// WithoutTopology removes the topology from a text that ends with a [Node.Place].
func WithoutTopology(text string) string {
	if site, name, ok := strings.CutLast(text, inTopology); ok && CheckName(name) == nil {
		return site
	}
	return text
}

// Topologies maps the name of each non-global sub-topology to the name of its topology, omitting unnamed topologies.
func (p *Plan) Topologies() map[string]string {
	of := map[string]string{}
	for _, s := range p.Subs {
		if s.Topology != "" {
			of[s.Name] = s.Topology
		}
	}
	return of
}

// Qualified prefixes name with the topology's name, if it has one.
func Qualified(topology, name string) string {
	if topology == "" {
		return name
	}
	return topology + "/" + name
}

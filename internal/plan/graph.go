// SPDX-License-Identifier: Apache-2.0

// Package plan holds the logical graph of an application: its nodes, edges, stores and topics. The DSL builds a
// [Graph], [Graph.Build] validates it and splits it at its repartition topics into the sub-topologies of a [Plan], and
// the engine runs that plan. The package deals in bytes, offsets and times; it never knows the type of a key or a
// value.
//
// These terms are particular to it:
//
//   - The entry of a node is the typed function that receives its input records.
//   - The origin of a source is its topic or its topic pattern. Sources with the same origin read the same records.
//   - A [Hop] is an ordered repartition topic: its reader restores event-time order.
//   - A loop is a hop whose reader also feeds it. In a plan with loops each input has a number, its stage, and never
//     waits for inputs of a lower stage; see [Sub.StageOf]. This is unrelated to the type [Stage].
//   - A [Detour] is an extra repartition topic in which records wait for a loop.
//   - The [Instant] is the event time that the merged inputs of a task have reached. The watermark of each operator is
//     derived from it.
package plan

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// A Graph is the definition of a topology. It is built by one goroutine. The Graphs of one application share all nodes
// and stores, and differ only in the topology to which they add nodes.
type Graph struct {
	App string // application id
	*definition

	topology string // "": the application itself
	site     string // file:line of the call that added the topology
	added    int    // number of nodes in the topology
}

type definition struct {
	Nodes      []*Node
	Schemas    *schemabinding.Uses // the serdes that use a schema registry
	Connectors any                 // set by package connect, read by package processor; nil: none
	topologies []*Graph
	stores     map[string]*Store
	routes     map[string]*Route
	errs       []error
	runs       bool
	building   sync.Mutex

	encodings []storeformat.Encoding // the value encodings, for the description
}

// NewGraph returns an empty graph for the application id app.
func NewGraph(app string) *Graph {
	return &Graph{App: app, definition: &definition{stores: map[string]*Store{}, routes: map[string]*Route{}, Schemas: &schemabinding.Uses{App: app}}}
}

// Run marks the graph as running. Adding a node afterwards is an error.
func (g *Graph) Run() { g.runs = true }

// Add adds n to the graph as a child of parents, and returns it.
func (g *Graph) Add(n *Node, parents ...*Node) *Node {
	if g.runs {
		g.Fail(Site(), "an operator was added after the application had started")
		return n
	}
	n.ID, n.Topology, n.number = len(g.Nodes), g.topology, g.added
	g.added++
	n.Parents = parents
	g.Nodes = append(g.Nodes, n)
	for _, p := range parents {
		p.Children = append(p.Children, n)
	}
	return n
}

// AddStore registers a store. A second store of the same name is an error.
func (g *Graph) AddStore(s *Store) *Store {
	if err := CheckName(s.Name); err != nil {
		g.Fail(s.Site, "store %q: %w", s.Name, err)
	}
	if first, ok := g.stores[s.Name]; ok {
		g.Fail(g.Place(s.Site), "store %q: the name is taken by the store at %s", s.Name, place(first.Site, first.topology))
	}
	g.stores[s.Name], s.topology = s, g.topology
	return s
}

// HasStore reports whether the graph has a store with the given name.
func (g *Graph) HasStore(name string) bool { return g.stores[name] != nil }

// FreeName returns name, with a number appended if a store or a repartition topic already uses it.
func (g *Graph) FreeName(name string) string { return g.freeName(name, nil) }

// freeName is FreeName for a repartition topic. Children of the given node may share the topic, and so its name.
func (g *Graph) freeName(name string, from *Node) string {
	free := name
	for i := 2; g.stores[free] != nil || g.routes[free] != nil && g.routes[free].From != from; i++ {
		free = fmt.Sprintf("%s-%d", name, i)
	}
	return free
}

// Fail records an error in the definition, which Check reports. site is the file:line that caused it.
func (g *Graph) Fail(site, format string, args ...any) {
	g.errs = append(g.errs, fmt.Errorf("%s: "+format, append([]any{site}, args...)...))
}

// Replays returns the name of the topic that keeps track of the replayed dead letters.
func (p *Plan) Replays() string { return p.App + "-replays" }

// Changelog returns the name of a store's changelog topic, as in Kafka Streams.
func (g *Graph) Changelog(store string) string { return g.App + "-" + store + "-changelog" }

// Repartition returns the name of a repartition topic, as in Kafka Streams.
func (g *Graph) Repartition(name string) string { return g.App + "-" + name + "-repartition" }

// Check returns all errors in the definition, joined, each with the file and line of the call that caused it.
func (g *Graph) Check() error {
	errs := append([]error(nil), g.errs...)
	if err := CheckName(g.App); err != nil {
		errs = append(errs, fmt.Errorf("application id %q: %w", g.App, err))
	}
	errs = append(errs, g.checkUpgrades()...)
	errs = append(errs, g.checkTimes()...)
	errs = append(errs, g.checkPatterns()...)
	errs = append(errs, g.checkRepartitions()...)
	errs = append(errs, g.checkTopologies()...)
	if len(g.Nodes) == 0 {
		errs = append(errs, errors.New("the topology has no source"))
	}
	return errors.Join(errs...)
}

// checkTimes finds topics that several sources read with conflicting settings: global or not, the event time, or the
// start offset.
func (g *Graph) checkTimes() []error {
	var errs []error
	first := map[string]*Node{}
	for _, n := range g.Nodes {
		if n.Kind != Source {
			continue
		}
		f := first[n.origin()]
		if f == nil {
			first[n.origin()] = n
		} else if f.Global != n.Global {
			errs = append(errs, fmt.Errorf(
				"%s: %s is read here and at %s, and one of them is a global table: a global table's topic can have no other source", n.Site, n.reads(), f.Site))
		} else if (f.Extracts || n.Extracts) && (n.TimeField == 0 || n.TimeField != f.TimeField) {
			errs = append(errs, fmt.Errorf(
				"%s: %s is read here and at %s, and one of them takes the time from elsewhere: read it once, or declare the time with the topic's Time and do not use Only", n.Site, n.reads(), f.Site))
		} else if f.Reset != n.Reset {
			errs = append(errs, fmt.Errorf(
				"%s: %s is read here and at %s, with different start offsets: use the same for both, or read it once", n.Site, n.reads(), f.Site))
		}
	}
	return errs
}

// CheckName validates a name that becomes part of a topic name.
func CheckName(s string) error {
	if s == "" {
		return errors.New("a name is needed")
	}
	if len(s) > 200 {
		return fmt.Errorf("%d bytes, at most 200", len(s))
	}
	for _, r := range s {
		ok := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
		if !ok {
			return fmt.Errorf("%q is not a letter, digit, dot, underscore or hyphen", r)
		}
	}
	if s == "." || s == ".." {
		return errors.New("reserved")
	}
	return nil
}

const module = "github.com/millrace/millrace/"

// Site returns the file:line of the first caller outside this module's library packages: the line of the user's program
// that defines the operator.
func Site() string {
	var pcs [24]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		f, more := frames.Next()
		if !isLibrary(f) || !more {
			return fmt.Sprintf("%s:%d", f.File, f.Line)
		}
	}
}

// isLibrary reports whether a frame is in the DSL or a package below it. Tests and examples count as user programs.
func isLibrary(f runtime.Frame) bool {
	rest, ok := strings.CutPrefix(f.Function, module)
	if !ok || strings.HasSuffix(f.File, "_test.go") {
		return false
	}
	for _, p := range []string{"cep", "connect.", "kstream", "ktable", "processor", "topic", "internal/"} {
		if strings.HasPrefix(rest, p) {
			return true
		}
	}
	return false
}

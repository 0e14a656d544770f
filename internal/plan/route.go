// SPDX-License-Identifier: Apache-2.0

package plan

import "fmt"

// A Route is the path of a stream through a repartition topic. Operators that repartition one stream under the same
// name share the route, so each record is written and read once.
//
// Routes with different names are never merged. A merged topic would be named after one of its operators, so removing
// or reordering operators could rename the topic and leave unread records behind.
type Route struct {
	From          *Node  // the node whose results are written to the topic
	By            any    // identifies the key function, if From is the operator of a GroupBy
	Keys, Values  string // names of the encodings
	Partitions    int32  // as Node.Partitions
	DropsNullKeys bool   // no downstream operator accepts null keys
	Source        *Node  // reads the topic
}

// Route returns the route with the given name, or nil.
func (g *Graph) Route(name string) *Route { return g.routes[name] }

// AddRoute returns the route of that name if it carries the same stream as r. Otherwise it returns r,
// whose nodes the caller adds.
func (g *Graph) AddRoute(name string, r *Route) *Route {
	first := g.routes[name]
	if first == nil {
		g.routes[name] = r
		return r
	}
	if first.From != r.From {
		return r // checkRepartitions reports the second sink
	}
	if conflict := first.conflict(r); conflict != "" {
		g.Fail(Site(), "repartition topic %q is shared with the operator at %s, %s, or give this operator another name",
			g.Repartition(name), first.Source.Site, conflict)
	}
	first.DropsNullKeys = first.DropsNullKeys && r.DropsNullKeys
	return first
}

// conflict describes how two operators disagree about their shared topic and how to fix that, or returns "". They must
// agree so that the topic stays the same when either is removed.
func (r *Route) conflict(other *Route) string {
	switch {
	case r.Keys != other.Keys || r.Values != other.Values:
		return fmt.Sprintf("which encodes keys and values as %s and %s, not as %s and %s: set the encodings before both operators",
			r.Keys, r.Values, other.Keys, other.Values)
	case r.Partitions != other.Partitions:
		return "which asks for another number of partitions: put one Repartition before both operators"
	}
	return ""
}

// checkRepartitions finds repartition topics that two sinks write.
func (g *Graph) checkRepartitions() []error {
	var errs []error
	first := map[string]*Node{}
	for _, n := range g.Nodes {
		if n.Kind != Sink || !n.Internal {
			continue
		}
		if f := first[n.Topic]; f != nil {
			errs = append(errs, fmt.Errorf("%s: repartition topic %q: the name is taken by the operator at %s, for another stream or key function: "+
				"choose another name, or, to share the topic, call both operators on the result of one SelectKey or GroupBy", n.Place(), n.Topic, f.Place()))
		} else {
			first[n.Topic] = n
		}
	}
	return errs
}

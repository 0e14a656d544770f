// SPDX-License-Identifier: Apache-2.0

package topodiff

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/processor"
)

// A version is a topology description, with its parts indexed by name.
type version struct {
	*processor.Description
	steps                         map[string]*step
	stores                        map[string]*store
	repartitions, inputs, outputs map[string]*topic
}

type step struct {
	processor.NodeDescription
	op    string // what it does: "map", "count"
	tasks *tasks
}

// tasks describes the tasks of a sub-topology.
type tasks struct {
	name   string
	global bool
	reads  names
}

type store struct {
	processor.StoreDescription
	tasks   *tasks
	writers []*step
}

// A topic is a topic of one version. The embedded step is the first operator that reads the topic or, if none does, the
// first that writes it.
type topic struct {
	*step
	sinks []*step
}

type names map[string]bool

func (n names) String() string { return strings.Join(slices.Sorted(maps.Keys(n)), ", ") }

// aroundOp matches everything in an operator's label except its kind: the topology, the number and the name.
var aroundOp = regexp.MustCompile(`^[\w.-]+/|-\d.*`)

func index(d *processor.Description) *version {
	v := &version{d, map[string]*step{}, map[string]*store{}, map[string]*topic{}, map[string]*topic{}, map[string]*topic{}}
	internal := names{}
	for _, t := range d.InternalTopics {
		internal[t.Name] = t.Kind == "repartition"
	}
	for _, sub := range d.SubTopologies {
		in := &tasks{sub.Name, sub.Global, names{}}
		for _, s := range sub.Stores {
			v.stores[s.Name] = &store{StoreDescription: s, tasks: in}
		}
		for _, n := range sub.Nodes {
			v.add(&step{n, aroundOp.ReplaceAllString(n.Name, ""), in}, internal[n.Topic])
		}
	}
	return v
}

func (v *version) add(s *step, internal bool) {
	v.steps[s.Name] = s
	for _, name := range s.Stores { // the first user of a store writes it, and so may any custom processor
		if st := v.stores[name]; st != nil && (len(st.writers) == 0 || strings.HasPrefix(s.op, "process")) {
			st.writers = append(st.writers, s)
		}
	}
	in := map[string]map[string]*topic{"source": v.inputs, "sink": v.outputs}[s.Kind]
	if in == nil {
		return
	}
	if internal {
		in = v.repartitions
	}
	t := cmp.Or(in[s.topic()], &topic{step: s})
	in[s.topic()] = t
	if s.Kind == "sink" {
		t.sinks = append(t.sinks, s)
		return
	}
	s.tasks.reads[s.topic()] = true
	if t.Kind == "sink" {
		t.step = s
	}
}

func (s *step) topic() string { return cmp.Or(s.Topic, s.Pattern, "(chosen by record)") }

// partitions returns the explicit partition count of a repartition topic, or 0 if the count follows other topics.
func (t *topic) partitions() int32 {
	if t == nil || len(t.sinks) == 0 {
		return 0
	}
	return t.sinks[0].Partitions
}

// reads reports whether the version has an input, by its name or by a pattern.
func (v *version) reads(name string) bool {
	for _, in := range v.inputs {
		if in.Pattern == "" {
			continue
		}
		if ok, _ := regexp.MatchString(`\A(?:`+in.Pattern+`)\z`, name); ok { // a bad pattern matches nothing
			return true
		}
	}
	return v.inputs[name] != nil
}

// A feed describes the path by which records reach a store.
type feed struct {
	inputs, repartitions names
	rekeyed              bool // an operator on the path changes the keys
}

func (v *version) feed(s *store) feed {
	f := feed{inputs: names{}, repartitions: names{}}
	seen := map[*step]bool{nil: true}
	for next := slices.Clone(s.writers); len(next) > 0; next = next[1:] {
		at := next[0]
		if seen[at] {
			continue
		}
		seen[at] = true
		f.rekeyed = f.rekeyed || slices.Contains([]string{"select-key", "map", "flat-map", "group-by"}, at.op)
		for _, name := range at.From {
			next = append(next, v.steps[name])
		}
		if t := v.repartitions[at.Topic]; at.Kind == "source" && t != nil {
			f.repartitions[at.Topic] = true
			next = append(next, t.sinks...)
		} else if at.Kind == "source" {
			f.inputs[at.topic()] = true
		}
	}
	return f
}

// partitions returns the task count of a sub-topology, as set by the explicit partition counts of its repartition
// topics. It returns 0 if none of them has an explicit count.
func (v *version) partitions(of *tasks) (n int32) {
	for name := range of.reads {
		n = max(n, v.repartitions[name].partitions())
	}
	return n
}

// SPDX-License-Identifier: Apache-2.0

package processor

import "github.com/millrace/millrace/internal/plan"

// A Description lists the parts of a topology: its sub-topologies with their operators and stores, and its internal
// topics. Its methods render it as text in the format of Kafka Streams' TopologyDescription, or as Mermaid, DOT or JSON.
//
// Every build of a program has the same description. A test that compares it with a file therefore catches a change
// that renames a store or moves an operator to another task.
type Description struct {
	Application    string           `json:"application"`
	SubTopologies  []SubDescription `json:"subTopologies"`
	InternalTopics []InternalTopic  `json:"internalTopics"`
	// Version is 1, or 0 in an older description that has only the names of operators, stores and topics.
	Version   int                   `json:"version,omitzero"`
	Encodings []EncodingDescription `json:"encodings,omitempty"`
}

// A SubDescription describes a sub-topology: the operators that run together in one task per partition.
type SubDescription struct {
	Name   string             `json:"name"` // the topic of its first source, or a name derived from the source's pattern
	Nodes  []NodeDescription  `json:"nodes"`
	Stores []StoreDescription `json:"stores"`
	Global bool               `json:"global,omitempty"` // it fills a global table, and runs once on every instance

	// Topology is the name given to AddTopology. It is not part of the name of any topic, store or task.
	Topology string `json:"topology,omitempty"`
}

// A NodeDescription describes an operator.
type NodeDescription struct {
	Name    string   `json:"name"`              // its operation, its number in the topology, and its name if it has one
	Kind    string   `json:"kind"`              // "source", "processor" or "sink"
	Topic   string   `json:"topic,omitempty"`   // of a source or sink; "" if it is chosen per record or by a pattern
	Pattern string   `json:"pattern,omitempty"` // the regular expression of a source that reads all matching topics
	Stores  []string `json:"stores,omitempty"`  // the stores that it reads or writes
	From    []string `json:"from,omitempty"`    // its upstream operators
	To      []string `json:"to,omitempty"`      // its downstream operators

	Keys   string `json:"keys,omitempty"`   // the key encoding of a source or sink
	Values string `json:"values,omitempty"` // the value encoding of a source or sink
	// Begin is where a source without committed offsets starts: "end", "committed", a time such as "1h0m0s ago", or
	// "" for the oldest record.
	Begin      string `json:"begin,omitempty"`
	Partitions int32  `json:"partitions,omitzero"` // the partition count that a sink requests for its repartition topic
}

// A StoreDescription describes a state store.
type StoreDescription struct {
	Name      string     `json:"name"`
	Changelog string     `json:"changelog,omitempty"` // the name of its changelog topic
	Kind      string     `json:"kind,omitempty"`      // "keyvalue", "window", "session" or "list"
	Encodings string     `json:"encodings,omitempty"` // the encodings of keys and values, and the layout of windows
	Rules     StoreRules `json:"rules,omitzero"`
}

// StoreRules are the settings of an operator that determine what the rows of its store mean.
type StoreRules struct {
	Windows     string `json:"windows,omitempty"` // the definition of the windows
	GraceMs     int64  `json:"graceMs,omitzero"`
	OnClose     bool   `json:"onClose,omitzero"`     // results are emitted when their windows close
	RetentionMs int64  `json:"retentionMs,omitzero"` // how long rows are kept; 0 is forever
	// Stamps identify the definitions of the count windows or patterns for which rows are written, and are separated by
	// semicolons. Each row carries a stamp. Reading a row whose stamp is not listed is an error, unless DropsOthers is
	// set.
	Stamps      string `json:"stamps,omitempty"`
	DropsOthers bool   `json:"dropsOthers,omitzero"`
}

// An EncodingDescription lists the fields of a type that a store or a topic holds.
type EncodingDescription struct {
	Name string `json:"name"`
	// Versions has one map per version of the type: first the old versions that serde.Upgrade converts, and then the
	// current one. Each maps the path of a field to its type, and is empty if the fields of that version are unknown.
	Versions []map[string]string `json:"versions"`
}

// An InternalTopic is a topic that an application creates for itself.
type InternalTopic struct {
	Name string `json:"name"`
	Kind string `json:"kind"` // "repartition" or "changelog"
}

// Describe returns the description of t, or the errors that [Topology.Check] reports.
func (t *Topology) Describe() (*Description, error) {
	p, err := t.build()
	if err != nil {
		return nil, err
	}
	return describe(p), nil
}

// Describe returns the description of the topology that the App runs.
func (a *App) Describe() *Description { return describe(a.engine.Plan()) }

func describe(p *plan.Plan) *Description {
	d := &Description{
		Application: p.App, Version: plan.DescriptionVersion, SubTopologies: []SubDescription{}, InternalTopics: []InternalTopic{},
		Encodings: convertAll(p.Encodings(), func(e plan.EncodingDescription) EncodingDescription { return EncodingDescription(e) }),
	}
	for _, s := range p.Subs {
		d.SubTopologies = append(d.SubTopologies, describeSub(s, p.Changelog))
	}
	for _, s := range p.Globals {
		sub := describeSub(s, func(string) string { return s.Name }) // the table's topic is its changelog
		sub.Global = true
		d.SubTopologies = append(d.SubTopologies, sub)
	}
	for _, in := range p.Internals(nil) {
		kind := "repartition"
		if in.Changelog {
			kind = "changelog"
		}
		d.InternalTopics = append(d.InternalTopics, InternalTopic{in.Name, kind})
	}
	return d
}

func describeSub(s *plan.Sub, changelog func(store string) string) SubDescription {
	sub := SubDescription{Name: s.Name, Topology: s.Topology, Nodes: convertAll(s.Nodes, describeNode), Stores: []StoreDescription{}}
	for _, store := range s.Stores {
		kind, encodings, rules := store.Describe()
		sub.Stores = append(sub.Stores, StoreDescription{store.Name, changelog(store.Name), kind, encodings, StoreRules(rules)})
	}
	return sub
}

func describeNode(n *plan.Node) NodeDescription {
	d := NodeDescription{
		Name: n.Label(), Kind: "processor", Topic: n.Topic, Begin: n.Reset.Describe(), Partitions: n.Partitions,
		Keys: n.Keys.Encoding().Name(), Values: n.Values.Encoding().Name(),
		Stores: convertAll(n.Stores, func(s *plan.Store) string { return s.Name }),
		From:   convertAll(n.Parents, (*plan.Node).Label),
		To:     convertAll(n.Children, (*plan.Node).Label),
	}
	switch n.Kind {
	case plan.Source:
		d.Kind = "source"
		if n.Pattern != nil {
			d.Pattern = n.Pattern.Expr
		}
	case plan.Sink:
		d.Kind = "sink"
	case plan.Operator:
	}
	return d
}

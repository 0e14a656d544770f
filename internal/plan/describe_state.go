// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/statestore"
)

// DescriptionVersion is the version of the topology descriptions that this release writes.
const DescriptionVersion = 1

// An EncodingDescription lists the fields of a type that a store or a topic holds.
type EncodingDescription struct {
	Name string `json:"name"`
	// Versions has one map for each version of the type, the oldest first and the present one last. A map holds the
	// types of the fields by their paths. It is empty if the fields are not known.
	Versions []map[string]string `json:"versions"`
}

// Rules are the settings of an operator that determine what the rows of its store mean. See processor.StoreRules.
type Rules struct {
	Windows string `json:"windows,omitempty"` // which records belong together
	GraceMs int64  `json:"graceMs,omitzero"`
	OnClose bool   `json:"onClose,omitzero"` // results wait until their windows close
	// RetentionMs is how long rows stay; 0: for ever.
	RetentionMs int64 `json:"retentionMs,omitzero"`
	// Stamps identify the count windows or patterns for which rows are written, and are separated by semicolons.
	// Reading a row that was written for an unlisted stamp is an error, unless DropsOthers is set.
	Stamps      string `json:"stamps,omitempty"`
	DropsOthers bool   `json:"dropsOthers,omitzero"`
}

// Encodes registers a value encoding, so that the description lists it.
func (g *Graph) Encodes(e storeformat.Encoding) { g.encodings = append(g.encodings, e) }

// Empty opens an empty in-memory instance of the store, from which its format fingerprint can be read.
func (s *Store) Empty() statestore.Core {
	db, err := statestore.Memory().Open("empty")
	if err != nil { // cannot happen with a new in-memory database
		panic(err)
	}
	base, err := db.Base("empty")
	if err != nil {
		panic(err)
	}
	return s.Open(base, statestore.Options{})
}

// Describe returns the kind of the store, the names of its encodings, and its rules.
func (s *Store) Describe() (kind, encodings string, rules Rules) {
	if s.Open == nil { // a graph that is only drawn
		return "", "", Rules{}
	}
	store, rules := s.Empty(), s.Rules
	switch store := store.(type) {
	case interface {
		Options() statestore.WindowOptions
	}:
		rules.RetentionMs, rules.OnClose = store.Options().Retention, store.Options().UntilReleased
	case interface {
		Options() statestore.SessionOptions
	}:
		rules.RetentionMs, rules.OnClose = store.Options().Retention, store.Options().UntilReleased
	}
	return store.Kind(), store.Serdes(), rules
}

// Encodings returns the key and value encodings whose fields are known, sorted by name.
func (p *Plan) Encodings() []EncodingDescription {
	all := slices.Clone(p.encodings)
	for _, s := range slices.Concat(p.Subs, p.Globals) {
		for _, n := range s.Nodes {
			all = append(all, n.Values.Encoding(), n.Keys.Encoding())
		}
	}
	named := map[string]EncodingDescription{}
	for _, e := range all {
		d, known := EncodingDescription{Name: e.Name()}, false
		for _, v := range e {
			fields := map[string]string{}
			maps.Copy(fields, v.Fields())
			d.Versions, known = append(d.Versions, fields), known || len(fields) > 0
		}
		if _, seen := named[d.Name]; known && !seen {
			named[d.Name] = d
		}
	}
	return slices.SortedFunc(maps.Values(named), func(a, b EncodingDescription) int { return cmp.Compare(a.Name, b.Name) })
}

// Describe returns where a source without offsets begins, or "" for the start of its topic.
func (r Reset) Describe() string {
	switch r.From {
	case ResetEnd:
		return "end"
	case ResetNever:
		return "committed"
	case ResetAgo:
		return Ms(r.AgoMs).String() + " ago"
	default:
		return ""
	}
}

// Ms returns a number of milliseconds as a duration.
func Ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

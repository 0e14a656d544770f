// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// Of returns the layout of a plan whose topics are set up.
func Of(p *plan.Plan, known *topics.Set) *Layout {
	m := known.Matches
	d := describer{
		Layout:  &Layout{Version: Version, Sources: map[string]Source{}, Internals: p.Internals(m), Groups: p.Copartitioned(m), ReachMs: new(p.LongestReach())},
		readers: map[string]*plan.Node{}, writers: map[string]*plan.Node{},
	}
	d.OwnTime = new(slices.ContainsFunc(p.Subs, hasOwnTime))
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			if n.Kind == plan.Sink && n.Internal {
				d.writers[n.Topic] = n
			}
		}
	}
	for _, sub := range p.Subs {
		for _, n := range sub.Sources {
			var remembered []string
			if !n.Internal {
				remembered = p.Remembers(n)
			}
			for _, topic := range m.Of(n) {
				d.readers[topic] = n
				place := Place{topic, known.KeySuffix(topic, cmp.Or(d.writers[topic], n).KeySuffix)}
				d.Sources[topic] = Source{
					Sub: sub.Name, Partitions: known.Topics[topic].Partitions, Internal: n.Internal, Reset: n.Reset, Place: place,
					Written: !n.Internal && sub.ReadsBack(topic), Remembered: slices.Concat(d.Sources[topic].Remembered, remembered),
				}
			}
		}
		for _, def := range sub.Stores {
			if topic := feeder(sub, def, m); topic != "" {
				d.addStore(def, p.Changelog(def.Name), topic)
			}
		}
	}
	for _, s := range d.Stores {
		if f := s.Rows.Foreign; f != nil { // the responses of a foreign-key join are partitioned like the left table
			answers := d.Sources[f.Answers]
			answers.Place = d.place(f.Answers, f.Suffix)
			d.Sources[f.Answers] = answers
		}
	}
	return d.Layout
}

// hasOwnTime reports whether a source of s takes its time from a field, or a processor may set the time of a watermark.
func hasOwnTime(s *plan.Sub) bool {
	return slices.ContainsFunc(s.Nodes, func(n *plan.Node) bool {
		return n.Extracts || n.HasWatermark() && s.TimeRule(n).Provisional
	})
}

type describer struct {
	*Layout
	readers, writers map[string]*plan.Node // by topic; writers only for internal topics
}

func (d describer) addStore(def *plan.Store, changelog, feeder string) {
	rows := def.Rows
	rows.Format = formatOf(def)
	d.Stores = append(d.Stores, Store{def.Name, changelog, rows, d.place(feeder, rows.Suffix)})
}

func formatOf(def *plan.Store) plan.RowFormat {
	if def.Rows.Format != "" {
		return def.Rows.Format
	}
	return plan.RowFormat(def.Empty().Kind())
}

// place returns the partitioning of a store that a topic feeds. suffix is the number of bytes at the end of the store's
// keys, such as a window, that the plan does not hash. If the keys have passed through a repartition topic whose sink
// did hash those bytes, the result has a shorter suffix.
func (d describer) place(topic string, suffix int) Place {
	place := Place{topic, suffix}
	for _, peer := range d.Group(topic) {
		switch n := d.readers[peer]; {
		case n.Returns:
		case n.Internal:
			return Place{peer, max(suffix-n.KeySuffix+d.Sources[peer].Place.Suffix, 0)}
		default:
			place.Like = peer
		}
	}
	return place
}

// feeder returns a topic whose records reach a store, or "" if the store is fed only by patterns that match nothing.
func feeder(sub *plan.Sub, def *plan.Store, m plan.Matches) string {
	for _, n := range sub.Nodes {
		if !slices.Contains(n.Stores, def) {
			continue
		}
		for _, up := range n.Upstream() {
			if names := m.Of(up); len(names) > 0 {
				return names[0]
			}
		}
	}
	return ""
}

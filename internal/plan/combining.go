// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"slices"

	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// To combine records is to aggregate them before their repartition topic. The topic's sink then writes one partial
// aggregate for all records with the same key and the same windows, and the aggregation after the topic merges it into
// those windows. This file finds the topics for which combining changes no result.

// Partials describes how an aggregation over windows accepts partial aggregates in place of records.
type Partials struct {
	// Values is the serde of the aggregates. Their type has no pointers, so they are small and need no deep copy.
	Values serdecore.Untyped
	// Add sets *now to the aggregate *old with *value added. old is nil for the first value.
	Add func(now, old, value any) bool
	// Slice returns the range [start, end) of the times that are in exactly the same windows as timestamp. If Slice is
	// nil, the sink must not combine, but the aggregation still merges partial aggregates that it finds in the topic.
	Slice func(timestamp int64) (start, end int64)
}

// Combining is what a task provides to a sink that holds records back to combine them.
type Combining interface {
	// Mark remembers the position of the current record in event-time order, under a number. The numbers count from 0
	// without gaps, and may be used again.
	Mark(number int)
	// AtMark calls the function write, whose records get the position that Mark remembered last under that number.
	AtMark(number int, write func() error) error
	// Bytes returns the memory that the sink may use.
	Bytes() int64
}

// findCombined sets [Hop.Combined] for each ordered repartition topic whose records may be combined.
func (o *ordering) findCombined(p *Plan, f flows, subs map[*Node]*Sub) {
	for _, h := range p.Hops {
		reader := f.readers[h.Topic][0]
		if len(h.Writers) != 1 || h.Loops || len(reader.Children) != 1 || !reader.Internal {
			continue
		}
		n, sub := reader.Children[0], subs[reader]
		if n.Partials == nil || n.Partials.Slice == nil || !n.waitsForClose() {
			continue
		}
		// With combining, the reader's stream time and its open windows are updated later. Only an operator that has
		// another input, uses stream time or looks windows up could notice that.
		seen := len(sub.Sources) > 1 || slices.ContainsFunc(sub.Nodes, func(other *Node) bool {
			return other.UsesStreamTime || other.Expires || other != n && slices.Contains(other.Stores, n.Stores[0])
		})
		// The writer must know which records are late, so the watermark must follow from the sources' times alone.
		if rule := o.rules[n]; !seen && rule.Follows && !rule.Provisional {
			h.Combined = n
		}
	}
}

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
	// Mark remembers the position of the current record in event-time order.
	Mark()
	// AtMark calls the function write, whose records get the position that Mark remembered last.
	AtMark(write func() error) error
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
		// With combining, the reader's stream time and its open windows are updated later. Only an operator that has
		// another input or uses stream time could notice that.
		seen := len(sub.Sources) > 1 || slices.ContainsFunc(sub.Nodes, func(n *Node) bool { return n.UsesStreamTime || n.Expires })
		// The writer must know which records are late, so the watermark must follow from the sources' times alone.
		rule := o.rules[n]
		if n.Partials != nil && n.Partials.Slice != nil && n.NextClose != nil && !seen && rule.Follows && !rule.Provisional {
			h.Combined = n
		}
	}
}

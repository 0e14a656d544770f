// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"slices"

	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// To combine records is to aggregate them before their repartition topic. The sink of the topic then writes one partial
// aggregate for all records of a key in one slice of time, and the aggregation after the topic merges it into its
// windows. This file decides where no program can tell the difference.

// Partials describes how an aggregation over windows accepts partial aggregates in place of records.
type Partials struct {
	// Values is the serde of the aggregates. Their type has no pointers, so they are small and need no deep copy.
	Values serdecore.Untyped
	// Add sets *now to the aggregate *old with *value added. old is nil for the first value.
	Add func(now, old, value any) bool
	// Slice returns the times from start to before end that are in the same windows as timestamp. It is nil if the
	// aggregation merges partial aggregates that are already in its topic, but wants no new ones.
	Slice func(timestamp int64) (start, end int64)
}

// Combining is the support of a task for a sink that holds records back to combine them.
type Combining interface {
	// Mark remembers the position of the current record in event-time order.
	Mark()
	// AtMark calls write. The records that write sends get the position that Mark remembered last.
	AtMark(write func() error) error
	// Bytes returns the memory that the sink may use.
	Bytes() int64
}

// findCombined sets Combined in each hop whose records may be combined.
func (o *ordering) findCombined(p *Plan, f flows, subs map[*Node]*Sub) {
	for _, h := range p.Hops {
		reader := f.readers[h.Topic][0]
		if len(h.Writers) != 1 || h.Loops || len(reader.Children) != 1 || !reader.Internal {
			continue
		}
		n, sub := reader.Children[0], subs[reader]
		// Partial aggregates change when the reader's stream time advances, and what its store holds between two
		// closings. Only an operator with another input or with a stream-time timer could see that.
		seen := len(sub.Sources) > 1 || slices.ContainsFunc(sub.Nodes, func(n *Node) bool { return n.UsesStreamTime || n.Expires })
		// The writer must know which records are late, so the watermark must follow from the sources' times alone.
		rule := o.rules[n]
		if n.Partials != nil && n.Partials.Slice != nil && n.NextClose != nil && !seen && rule.Follows && !rule.Provisional {
			h.Combined = n
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"context"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/history/trialrun/rowdiff"
	"github.com/millrace/millrace/internal/plan"
)

// EmitEvery holds the updates of a table back by the wall clock, so two runs stop with different rows emitted. The
// results after it agree only once both buffers are empty. The new version empties its buffer when it finishes.

// paces reports whether n is such an operator.
func paces(n *plan.Node) bool {
	return n.Untimely && len(n.Stores) > 0 && n.Stores[0].Rows.Format == plan.HeldRows
}

func (res *result) paced() bool { return slices.ContainsFunc(res.causes, paces) }

// holdsBack reports whether the deployed version had updates for a result in such a buffer, at the cut.
func (r *run) holdsBack(ctx context.Context, res *result) (holds bool, _ error) {
	for _, n := range res.causes {
		if !paces(n) {
			continue
		}
		buffer := rowdiff.New(r.rows, math.MaxUint32-1-uint32(n.ID), rowdiff.Rules{
			Mode: rowdiff.PerPartition, From: always, Until: never, OpenFrom: never, Expired: func([]byte) bool { return false },
		})
		for _, p := range r.cut.partitions(r.plan.Changelog(n.Stores[0].Name)) {
			err := r.read(ctx, p, r.cut.ranges[p].Start, r.cut.ranges[p].End, func(record *plan.Raw) error {
				return buffer.Add(rowdiff.Deployed, rowdiff.Record{Key: record.Key, Value: record.Value, Partition: p.Num})
			})
			if err != nil {
				return false, err
			}
		}
		if err := buffer.Compare(ctx, func(rowdiff.Outcome, *rowdiff.Record, *rowdiff.Record) error { holds = true; return nil }); err != nil {
			return false, err
		}
	}
	return holds, nil
}

// originFor returns the origin under which the records of a run count for a result.
func (r *run) originFor(res *result, origin rowdiff.Origin) rowdiff.Origin {
	switch {
	case res.heldBack:
		return rowdiff.Unsettled
	case origin != rowdiff.Finishing || !res.paced():
		return origin
	case r.cut.moving || res.delayed():
		return rowdiff.Unsettled
	}
	return rowdiff.Settled
}

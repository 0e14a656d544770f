// SPDX-License-Identifier: Apache-2.0

package order_test

import (
	"testing"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/order"
)

// Two source partitions write the hop mid, whose one partition writes the hop last.
func TestAWatermarkFollowsCommitsThroughTwoHops(t *testing.T) {
	in0, in1, mid := assign.Partition{Topic: "in"}, assign.Partition{Topic: "in", Num: 1}, assign.Partition{Topic: "mid"}
	hops := []order.Hop{{Topic: "mid", Inputs: []assign.Partition{in0, in1}}, {Topic: "last", Inputs: []assign.Partition{mid}}}
	type input struct{ offset, time, end int64 }
	all := order.MaxKey.Time
	var tracker order.Tracker
	for i, round := range []struct {
		why           string
		in0, in1, mid input
		old, new      int64 // the times up to which records pass the last hop that were seen before the first round, and in this one
		heldBy        assign.Partition
	}{
		{"a backlog holds time back, an empty partition does not", input{5, 50, 10}, input{}, input{5, 49, 5}, 50, 49, in0},
		{"what is on its way holds it back", input{9, 90, 10}, input{}, input{7, 70, 9}, 70, 70, in0},
		{"a task inherits the bound of the round that it has caught up with", input{10, 100, 10}, input{}, input{9, 89, 10}, 90, 89, in0},
		{"all is processed", input{10, 100, 10}, input{}, input{10, 99, 10}, all, 99, in1},
		{"new records hold only new ones back", input{10, 100, 10}, input{0, 0, 1}, input{10, 99, 10}, all, 99, in1},
	} {
		r := order.Round{At: int64(i+1) * 1000, Commits: map[assign.Partition]order.Commit{}, Ends: map[assign.Partition]int64{}}
		for p, in := range map[assign.Partition]input{in0: round.in0, in1: round.in1, mid: round.mid} {
			r.Commits[p], r.Ends[p] = order.Commit{Offset: in.offset, Floor: order.Key{Time: in.time}}, in.end
		}
		w := tracker.Observe(hops, &r)["last"]
		if old, now := w.Bound.At(0).Time, w.Bound.At(r.At).Time; old != round.old || now != round.new || w.HeldBy != round.heldBy {
			t.Errorf("%s: bounds %d and %d, held by %s; want %d, %d and %s", round.why, old, now, w.HeldBy, round.old, round.new, round.heldBy)
		}
	}
}

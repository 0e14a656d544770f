// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A Merge holds the times that a window operator had reached in the tasks that a rescale has merged. A new task starts
// at the earliest time of its old tasks, so it needs these times to keep the windows of the other keys closed.
type Merge struct {
	Hash  Hash    `json:"hash"`
	Times []int64 `json:"times"` // by old partition
}

// Merges lists the merges of successive rescales, by the name under which tasks commit the time.
type Merges map[string][]Merge

// Times returns the latest time that each key had in any of its old tasks.
func (all Merges) Times(name string) plan.KeyTimes {
	merges := slices.DeleteFunc(slices.Clone(all[name]), func(m Merge) bool { return len(m.Times) == 0 })
	times := plan.KeyTimes{Latest: plan.NoTime, Of: func(key []byte) int64 {
		at := plan.NoTime
		for _, m := range merges {
			at = max(at, m.Times[m.Hash.Of(key, int32(len(m.Times)))])
		}
		return at
	}}
	for _, m := range merges {
		times.Latest = max(times.Latest, slices.Max(m.Times))
	}
	return times
}

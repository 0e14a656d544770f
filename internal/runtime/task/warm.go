// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A warmer is a store that takes the keys of the next records as a hint.
type warmer interface{ Warm(keys [][]byte) }

// warmRecords is how many keys the stores get at a time.
const warmRecords = 64

// findWarmers notes the stores that the records of an input reach.
func (t *Task) findWarmers(in *input) {
	var next []*plan.Node
	var names []string
	for _, s := range in.sources {
		next = append(next, s.node)
	}
	for seen := map[*plan.Node]bool{}; len(next) > 0; next = next[1:] {
		n := next[0]
		if seen[n] || n.Calls != nil { // results of calls come much later
			continue
		}
		seen[n], next = true, append(next, n.Children...)
		for _, def := range n.Stores {
			if w, ok := t.byName[def.Name].(warmer); ok && !slices.Contains(names, def.Name) {
				in.warmers, names = append(in.warmers, w), append(names, def.Name)
			}
		}
	}
}

// warm gives the keys of the next records to the input's stores.
func (t *Task) warm(in *input) {
	in.warmed = len(in.buf)
	if len(in.warmers) == 0 || len(in.buf)-in.done < warmRecords/8 {
		return
	}
	in.warmed = min(in.warmed, in.done+warmRecords)
	keys := t.warmKeys[:in.warmed-in.done]
	for i := range keys {
		keys[i] = in.buf[in.done+i].Key
	}
	for _, w := range in.warmers {
		w.Warm(keys)
	}
	clear(keys) // they hold a fetch's memory
}

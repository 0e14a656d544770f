// SPDX-License-Identifier: Apache-2.0

package table

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/window"
)

// minOverlapToSlice is the number of windows per record from which slices are used. They cost a scan per key and half a
// window's length, which takes longer than a few updates if keys have few records. The number is part of the stored
// format: raising it would reject existing stores.
const minOverlapToSlice = 16

// maySlice reports whether an aggregation gives the same results with a row per slice as with a row per window,
// provided that no other operator reads its store.
func maySlice(spec windowspec.Time, emit window.EmitMode, updater Updater) bool {
	if emit != window.OnClose || updater.Merge == nil || updater.Change != nil || spec.IsCalendar() || spec.AdvanceMs() <= 0 {
		return false
	}
	overlap := spec.SizeMs() / spec.AdvanceMs()
	return overlap >= minOverlapToSlice && overlap < statestore.Withdrawn
}

// hasOneUser reports whether only one operator uses a store. A join looks single windows up, and sees each update.
func hasOneUser(g *plan.Graph, store *plan.Store) bool {
	users := 0
	for _, n := range g.Nodes {
		if slices.Contains(n.Stores, store) {
			users++
		}
	}
	return users == 1
}

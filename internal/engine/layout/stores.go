// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// Windows returns the stores of time windows, sessions and count windows, and the buffers of stream joins.
func (l *Layout) Windows() []Store {
	formats := []plan.RowFormat{plan.WindowRows, plan.SliceRows, plan.SessionRows, plan.CountRows}
	return slices.DeleteFunc(slices.Clone(l.Stores), func(s Store) bool {
		// The store with a versioned table's history has the row format of windows, but must not be listed.
		history := slices.ContainsFunc(l.Stores, func(table Store) bool {
			return table.Rows.Format == plan.KeyValueRows && table.Name+"-history" == s.Name
		})
		return history || !slices.Contains(formats, s.Rows.Format)
	})
}

// Upstream returns the topics that the writers of an internal topic read, directly or through repartition topics.
func (l *Layout) Upstream(internal string) []string {
	topics := []string{internal}
	for i := 0; i < len(topics); i++ {
		for _, in := range l.Internals {
			if in.Name != topics[i] {
				continue
			}
			for _, source := range in.Sources {
				if !slices.Contains(topics, source) {
					topics = append(topics, source)
				}
			}
		}
	}
	return topics[1:]
}

// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// An Import is a batch of checked rows for one store of a task.
type Import struct {
	Store string
	Rows  []statestore.ImportedRow
	// Committed is closed once the rows are committed. Expired then has the number of rows that were skipped.
	Committed chan struct{}
	Expired   int
}

// Import makes the rows part of the next commit. They are put after the commit hooks, so no operator emits them.
func (t *Task) Import(im *Import) { t.imports = append(t.imports, im) }

// putImports puts the waiting rows into their stores, unless an operator is still going through its rows. Imported
// windows do not advance the time of a task that has one, because its own windows would expire.
func (t *Task) putImports() (put []*Import, err error) {
	if t.Unfinished() {
		return nil, nil
	}
	put, t.imports = t.imports, nil
	for _, im := range put {
		if im.Expired, err = t.byName[im.Store].(statestore.Importer).Import(im.Rows, t.StreamTime() == plan.NoTime); err != nil {
			return nil, fmt.Errorf("task %s: import: %w", t.id, err)
		}
		im.Rows = nil
	}
	return put, nil
}

// SPDX-License-Identifier: Apache-2.0

package table

// An oldValueNeed records whether any operator needs the old values in a table's changes, and therefore in the changes
// of its input tables. It is final once the topology is defined.
type oldValueNeed struct {
	on       bool
	all      bool // changes from no row to no row are needed too: a join may have seen a row in between
	upstream []*oldValueNeed

	deletions        bool // old values are needed if the new value is absent or null
	detectsDeletions bool // the table recognizes such a change before it overwrites the row
}

func (o *oldValueNeed) require() {
	if o.on {
		return
	}
	o.on = true
	for _, up := range o.upstream {
		up.require()
	}
}

// requireOfDeletions is require for an operator that reads an old value only if the new one is absent or null.
func (o *oldValueNeed) requireOfDeletions() {
	if !o.detectsDeletions {
		o.require()
		return
	}
	o.deletions = true
	for _, up := range o.upstream {
		up.requireOfDeletions()
	}
}

func (o *oldValueNeed) requireAll() {
	o.all = true
	for _, up := range o.upstream {
		up.requireAll()
	}
}

// An oldReads decides which changes of a table read the row that they replace, in one task.
type oldReads struct {
	need  *oldValueNeed
	share int // of deletions among recent changes; wholeShare is 100 %
}

const (
	wholeShare = 1 << 20
	// From the share manyDeletions on, every change reads its old row. The store then reads rows in batches, which
	// costs less than single reads for the deletions alone.
	manyDeletions = wholeShare * 2 / 5
	recentChanges = 1 << 10
)

// next reports whether the next change should read its old row.
func (o *oldReads) next(deletes bool) bool {
	if o.need.on || !o.need.deletions {
		return o.need.on
	}
	if o.share -= o.share / recentChanges; deletes {
		o.share += wholeShare / recentChanges
	}
	return deletes || o.share >= manyDeletions
}

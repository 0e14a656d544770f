// SPDX-License-Identifier: Apache-2.0

package table

// An oldValueNeed records whether any operator needs the old values in a table's changes. If one does, the table's
// inputs must provide old values too. It is final once the topology is defined.
type oldValueNeed struct {
	on       bool
	all      bool // also emit a change from no row to no row, because a join may have seen a row in between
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

// An oldReads decides, in one task, for which changes of a table the replaced row is read from the store.
type oldReads struct {
	need  *oldValueNeed
	share int // the share of deletions among recent changes; wholeShare is 100%
}

const (
	wholeShare = 1 << 20
	// If the share of deletions reaches manyDeletions, the old row is read for every change. The store then reads rows
	// in batches, which costs less than single reads for the deletions alone.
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

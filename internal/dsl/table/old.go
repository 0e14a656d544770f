// SPDX-License-Identifier: Apache-2.0

package table

// An oldValueNeed says whether anyone needs the old values in a table's changes, and so
// in those of the tables it is made of. It is settled when the topology is defined.
type oldValueNeed struct {
	on       bool
	all      bool // changes from no row to no row are needed too: a join may have seen a row in between
	upstream []*oldValueNeed

	deletions        bool // they are needed where the new value is absent or null
	detectsDeletions bool // the table can tell such a change before it overwrites the row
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

// requireOfDeletions is require for a step that looks at an old value only if the new one is absent or null.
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
	share int // of deletions among recent changes, of wholeShare
}

const (
	wholeShare = 1 << 20
	// From manyDeletions on, all changes read. The store then reads their rows in batches, which costs less than single reads
	// for the deletions alone.
	manyDeletions = wholeShare * 2 / 5
	recentChanges = 1 << 10
)

// next reports whether the next change reads.
func (o *oldReads) next(deletes bool) bool {
	if o.need.on || !o.need.deletions {
		return o.need.on
	}
	if o.share -= o.share / recentChanges; deletes {
		o.share += wholeShare / recentChanges
	}
	return deletes || o.share >= manyDeletions
}

// SPDX-License-Identifier: Apache-2.0

package table

import "testing"

func TestUpdatesReadOldRowsOnlyAmongManyDeletions(t *testing.T) {
	o := oldReads{need: &oldValueNeed{deletions: true}}
	for _, c := range []struct {
		every int // changes for each deletion
		reads bool
	}{{10, false}, {2, true}, {3, false}} {
		for n := range 5 * recentChanges {
			if deletes := n%c.every == 0; !o.next(deletes) && deletes {
				t.Fatal("a deletion does not read")
			}
		}
		if o.next(false) != c.reads {
			t.Errorf("one of %d changes is a deletion: an update reads: %v", c.every, !c.reads)
		}
	}
}

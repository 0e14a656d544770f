// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/millrace/millrace/internal/engine/kafkaio"

// Rows of windows, sessions and joins expire by stream time, and nobody removes them one by one. Their
// changelogs are deleted from the front as far as all rows there are gone. A retention by the clock would take
// open windows of old records along, so the topics have none.

// A trimInfo says of a changelog what a commit knows of its rows.
type trimInfo struct {
	log    kafkaio.Partition
	dest   *kafkaio.Dest
	newest int64 // no row that was ever written is later
	gone   int64 // all rows up to this time are gone
}

// A trimmer finds how far changelogs can be deleted. It belongs to a committer.
type trimmer struct {
	logs map[kafkaio.Partition]*trimmedLog
}

// A trimmedLog is one changelog, for as long as its task has it.
type trimmedLog struct {
	dest  *kafkaio.Dest
	marks []trimMark // ascending
}

// All rows before offset end are of time newest or earlier.
type trimMark struct{ end, newest int64 }

// maxTrimMarks bounds what is remembered of a changelog.
const maxTrimMarks = 64

// note takes a commit that was acknowledged, before the next one begins, and returns the offsets before which
// all rows are gone, once its offsets are committed. The last record stays: it tells where the inputs stand.
func (t *trimmer) note(trims []trimInfo) map[kafkaio.Partition]int64 {
	before := map[kafkaio.Partition]int64{}
	for _, c := range trims {
		l := t.logs[c.log]
		if l == nil || l.dest != c.dest {
			l = &trimmedLog{dest: c.dest}
			t.logs[c.log] = l
		}
		l.marks = append(l.marks, trimMark{c.dest.Last(), c.newest})
		if len(l.marks) > maxTrimMarks { // each second one tells enough
			for i := range maxTrimMarks / 2 {
				l.marks[i] = l.marks[2*i+1]
			}
			l.marks = append(l.marks[:maxTrimMarks/2], l.marks[maxTrimMarks:]...)
		}
		for len(l.marks) > 0 && l.marks[0].newest <= c.gone {
			if l.marks[0].end > 0 {
				before[c.log] = l.marks[0].end
			}
			l.marks = l.marks[1:]
		}
	}
	return before
}

// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/millrace/millrace/internal/engine/kafkaio"

// Rows of windows, sessions and joins expire by stream time, without tombstones. To keep their changelogs short, the
// application trims them: it deletes the records before the first row that may not have expired. Kafka's time-based
// retention cannot do this job, because it would also delete open windows whose records have old timestamps.

// A trimInfo is the range of row times in a changelog, as of a commit.
type trimInfo struct {
	log    kafkaio.Partition
	dest   *kafkaio.Dest
	newest int64 // the latest time of any row ever written
	gone   int64 // all rows up to this time have expired
}

// A trimmer computes how far changelogs can be trimmed. Only a worker's committer goroutine uses it.
type trimmer struct {
	logs map[kafkaio.Partition]*trimmedLog
}

// A trimmedLog is the trimmer's state for one changelog, during one run of its task.
type trimmedLog struct {
	dest  *kafkaio.Dest
	marks []trimMark // ascending
}

// A trimMark pairs an offset with the latest time of any row before that offset.
type trimMark struct{ end, newest int64 }

// maxTrimMarks bounds the marks kept for a changelog.
const maxTrimMarks = 64

// note records an acknowledged commit, and must be called before the next one begins. For each changelog, it returns
// the offset up to which records may be deleted once the commit's input offsets are committed. The last record always
// stays, because its header holds the task's input positions (see taskstore.CommitHeader).
func (t *trimmer) note(trims []trimInfo) map[kafkaio.Partition]int64 {
	before := map[kafkaio.Partition]int64{}
	for _, c := range trims {
		l := t.logs[c.log]
		if l == nil || l.dest != c.dest {
			l = &trimmedLog{dest: c.dest}
			t.logs[c.log] = l
		}
		l.marks = append(l.marks, trimMark{c.dest.Last(), c.newest})
		if len(l.marks) > maxTrimMarks { // keep every second mark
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

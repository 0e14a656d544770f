// SPDX-License-Identifier: Apache-2.0

package topicreader

import "time"

const longestDoubt = 30 * time.Second

// A Doubt keeps a reader from trusting a stale partition leader. Such a leader has a shorter log, which the reader
// would mistake for a loss of records.
type Doubt struct{ since time.Time }

// Rejects reports whether a leader should be ignored because its epoch is older than the newest epoch seen so far.
// After 30 s of such rejections it accepts the leader, and assumes that the cluster was restored with older epochs.
func (d *Doubt) Rejects(epoch, seen int32) bool {
	if epoch < 0 || epoch >= seen {
		d.since = time.Time{}
		return false
	}
	if d.since.IsZero() {
		d.since = time.Now()
	}
	return time.Since(d.since) < longestDoubt
}

// SPDX-License-Identifier: Apache-2.0

package topicreader

import "time"

const longestDoubt = 30 * time.Second

// A Doubt keeps a reader from taking the shorter log of a former leader for a loss of records.
type Doubt struct{ since time.Time }

// Rejects reports whether the epoch of a leader is older than one that the reader has seen. If that lasts, the cluster
// has been restored with older epochs, and the leader is accepted.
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

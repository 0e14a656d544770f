// SPDX-License-Identifier: Apache-2.0

package topicreader

import "time"

const longestDoubt = 30 * time.Second

// A Doubt guards against stale leaders, whose shorter log a reader would mistake for a loss of records.
type Doubt struct{ since time.Time }

// Rejects reports whether a leader should be ignored because its epoch is older than seen, the newest epoch so far. If
// that lasts for 30 s, the cluster is assumed to have been restored with older epochs, and the leader is accepted.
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

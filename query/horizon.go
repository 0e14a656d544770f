// SPDX-License-Identifier: Apache-2.0

package query

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrBehind ends a watch that lags so far that compaction may have removed deletions before the watch read them.
var ErrBehind = errors.New("the watch is so far behind that it may have missed deletions: discard its rows and begin a new watch")

// A horizon detects whether a reader of a changelog may have missed tombstones. Compaction removes a tombstone no
// sooner than the topic's delete.retention.ms after it was written, and leaves a gap in the offsets.
type horizon struct {
	next     changelogs
	complete time.Time // approximate; all records that were written before this time have been read
}

// advance moves past the next records of a partition, and reports whether their offsets have a gap.
func (h *horizon) advance(partition int32, records []*kgo.Record) (gap bool) {
	from, end := h.next[partition], records[len(records)-1].Offset+1
	h.next[partition] = end
	return end-from > int64(len(records))
}

// passed reports whether unread tombstones may have been removed. It leaves half of the retention as a margin for open
// transactions and for the brokers' clocks.
func (h *horizon) passed(now time.Time, retention time.Duration) bool {
	return now.Sub(h.complete) > retention/2
}

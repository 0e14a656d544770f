// SPDX-License-Identifier: Apache-2.0

package query

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrBehind ends a watch that lags so far that compaction may have removed deletions before the watch read them.
var ErrBehind = errors.New("the watch is so far behind that it may have missed deletions: discard its rows and begin a new watch")

// A horizon tells whether a reader of a changelog may have missed tombstones. Compaction removes one no sooner than the
// topic's delete.retention.ms after it was written, and leaves a gap in the offsets.
type horizon struct {
	next     changelogs
	complete time.Time // what the reader lacks was written after about this time
}

// advance notes the next records of a partition, and reports whether offsets were left out.
func (h *horizon) advance(partition int32, records []*kgo.Record) (gap bool) {
	from, end := h.next[partition], records[len(records)-1].Offset+1
	h.next[partition] = end
	return end-from > int64(len(records))
}

// passed reports whether tombstones that the reader lacks may be gone. Half of their retention is left as a margin for
// open transactions and for the brokers' clocks.
func (h *horizon) passed(now time.Time, retention time.Duration) bool {
	return now.Sub(h.complete) > retention/2
}

// SPDX-License-Identifier: Apache-2.0

package sqldb

import "github.com/cespare/xxhash/v2"

// A truncation identifies the event that has emptied a table. The zero value is none.
//
// The event is in every partition of its topic, and partitions are read at different speeds. The first that reaches
// it empties the target. The others are behind until they reach it too, and their rows are skipped until then, because
// the truncation would have removed them. Times only decide for a partition that is behind: it may meet earlier
// truncations, or lack the event since retention has removed it.
type truncation struct {
	Hash uint64 `json:"hash,string"` // of the event's bytes
	Time int64  `json:"ms"`
}

// truncationOf returns the identity of an event with its time.
func truncationOf(event []byte, time int64) truncation {
	return truncation{xxhash.Sum64(event) | 1, time}
}

// covers reports whether the target's last truncation has come after a row of that time. met is the Hash of the last
// truncation that the row's partition has met.
func (last truncation) covers(met uint64, time int64) bool {
	return last.Hash != 0 && met != last.Hash && time <= last.Time
}

// precedes reports whether next, which a partition meets now, has yet to be applied to the target.
func (last truncation) precedes(met uint64, next truncation) bool {
	return last.Hash == 0 || met == last.Hash || next.Hash != last.Hash && next.Time > last.Time
}

// SPDX-License-Identifier: Apache-2.0

package group

import "cmp"

// A timerKind says what a timer is for.
type timerKind uint8

const (
	timerSession timerKind = iota // the session of a member or pending member expires
	timerJoin                     // the join phase of a group ends
	timerSync                     // the sync phase of a group ends
	timerExpiry                   // it is time to delete expired offsets
	timerRevoke                   // a consumer did not confirm a revocation in time
	timerRejoin                   // a classic member of a consumer group did not join again
	timerResync                   // a classic member of a consumer group did not sync
)

// A timerKey names a timer.
type timerKey struct {
	kind   timerKind
	group  string
	member string
}

// Compare orders timers that are due at the same time.
func (k timerKey) Compare(other timerKey) int {
	return cmp.Or(cmp.Compare(k.kind, other.kind), cmp.Compare(k.group, other.group), cmp.Compare(k.member, other.member))
}

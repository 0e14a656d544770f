// SPDX-License-Identifier: Apache-2.0

package isr

import (
	"cmp"

	"github.com/millrace/millrace/internal/debug/mutant"
)

// A Log is the view of a replica's log that this package needs.
type Log interface {
	LogStartOffset() int64
	LogEndOffset() int64
	// LatestEpoch returns the leader epoch of the last batch, or -1.
	LatestEpoch() int32
	// EpochEnd returns the log's highest leader epoch that is not above the given epoch, and the offset after the
	// records of that epoch. If the log has no such epoch, it returns the given epoch and the offset at which the log's
	// records begin.
	EpochEnd(epoch int32) (found int32, end int64)
}

// An EpochEnd is a leader epoch and the offset after its last record.
type EpochEnd struct {
	Epoch int32
	End   int64
}

// EndOf returns the last leader epoch and the end offset of a log.
func EndOf(log Log) EpochEnd { return EpochEnd{log.LatestEpoch(), log.LogEndOffset()} }

// Compare orders two logs by their ends. If both replicas were once in sync, the greater log contains all records of
// the other.
func (e EpochEnd) Compare(o EpochEnd) int {
	return cmp.Or(cmp.Compare(e.Epoch, o.Epoch), cmp.Compare(e.End, o.End))
}

// Diverges reports whether a follower has records that the leader's log lacks. The argument last is the end of the
// follower's log. If the logs diverge, Diverges also returns the last epoch that both may share, and where that epoch
// ends in the leader's log.
func Diverges(leader Log, last EpochEnd) (EpochEnd, bool) {
	if last.Epoch < 0 {
		return EpochEnd{}, false
	}
	epoch, end := leader.EpochEnd(last.Epoch)
	return EpochEnd{epoch, end}, epoch < last.Epoch || end < last.End
}

// Cut returns the offset at which a follower truncates its log, given the leader's result of [Diverges]. The next fetch
// may diverge again, in an earlier epoch. Cut also reports whether the truncation removes committed records, those
// below the follower's high watermark hw. That happens only after an unclean election.
func Cut(follower Log, leader EpochEnd, hw int64) (to int64, committed bool) {
	_, end := follower.EpochEnd(leader.Epoch)
	to = min(end, leader.End)
	if mutant.On(mutant.TruncateToHighWatermark) {
		to = hw
	}
	return to, to < hw
}

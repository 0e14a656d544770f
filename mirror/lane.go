// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/mirror/internal/ledger"
)

// A lane is a partition that the copier copies.
type lane struct {
	*ledger.Partition // what has been written
	key               ledger.Key
	route             *route

	// Fetching runs ahead of writing.
	ahead      int64
	aheadEpoch int32
	compared   int32 // the leader epoch whose leader is known to have the log that was read
	turn       int   // grows when ahead is set back; answers to earlier turns are dropped
	fetching   bool
	notBefore  time.Time
	served     time.Time         // when an answer last had records
	doubt      topicreader.Doubt // since the last good answer
	witnessed  time.Time         // when the witness was last checked; zero after an error

	// A lane hurries from when one request per batch is too slow for it until it has caught up.
	hurry  bool
	behind int64 // offsets that the last answer with records left

	logStart, stable int64 // of the source, at the last answer; stable is -1 before the first
	unsynced         bool  // the last copy has no offset sync yet
}

// lane returns the lane of a partition, which begins where the ledger says.
func (c *copier) lane(key ledger.Key) *lane {
	if l := c.known[key]; l != nil {
		return l
	}
	l := &lane{Partition: c.ledger.Of(key), key: key, stable: -1}
	l.Next = max(l.Next, l.End().Up) // without transactions, pages may have been saved without the position
	_, fit := l.Forward(l.End().Up - 1)
	l.unsynced = fit == ledger.Exact // the process before may have died after its commit
	if end, ok := c.shortened[key]; ok {
		next, _ := l.Back(end)
		c.reset(l, next, ledger.Point{Up: next, Down: end}, "the copy has lost records: copying them again")
	}
	l.rewind()
	c.known[key] = l
	return l
}

// rewind makes the next fetch begin after what has been written.
func (l *lane) rewind() {
	l.ahead, l.aheadEpoch = l.Next, l.Epoch
	l.turn++
}

// epochToCompare returns the epoch that was read last if a later leader has not confirmed it yet, or else -1.
func (l *lane) epochToCompare() int32 {
	if now := l.route.from.leader(l.key.Partition).epoch; l.aheadEpoch < now && l.compared != now {
		return l.aheadEpoch
	}
	return -1
}

// pace notes how many offsets an answer has left.
func (l *lane) pace(behind int64) {
	l.hurry = behind > 0 && (l.hurry || l.behind > 0 && behind > l.behind)
	l.behind = behind
}

const sourceReplaced = "the topic was deleted and recreated: its records are appended to the old ones in the copy"

// witnessDue reports whether the next records of a source without a topic id must wait for a check of the witness.
func (l *lane) witnessDue(now time.Time) bool {
	const interval = time.Minute
	return l.route.from.id == [16]byte{} && now.Sub(l.witnessed) > interval
}

// verify starts a lane again if one of its topics is not the one that its position is about.
func (c *copier) verify(l *lane) {
	changed := func(old, now [16]byte) bool { return old != now && old != [16]byte{} && now != [16]byte{} }
	switch r := l.route; {
	case changed(l.TargetID, r.to.id):
		c.reset(l, 0, ledger.Point{}, "the copy was deleted and recreated: copying the topic again from its start")
	case changed(l.SourceID, r.from.id):
		c.reset(l, 0, ledger.Point{}, sourceReplaced)
	}
	l.SourceID, l.TargetID = l.route.from.id, l.route.to.id
}

// relocate moves a lane whose offset is outside the source's log, which ends at end. If diverged is set, the log
// is the same as the one that was read up to there.
func (c *copier) relocate(l *lane, end int64, diverged bool) {
	switch {
	case l.Next < l.logStart:
		if lost := l.logStart - l.Next; l.Started {
			c.log.Error("records are lost: the source deleted them before they were copied",
				"topic", l.key.Topic, "partition", l.key.Partition, "from", l.Next, "to", l.logStart, "offsets", lost)
			l.Lost += lost
		}
		l.Next = l.logStart
	case l.Next > end && diverged:
		c.reset(l, end, ledger.Point{Up: end, Down: l.End().Down}, "the source has lost records that were copied: continuing from where its log diverges")
	case l.Next > end:
		c.reset(l, l.logStart, ledger.Point{Down: l.End().Down}, "the source's log ends before the copied position: copying it again from its start")
	}
	l.Epoch = -1
	l.rewind()
}

func (c *copier) reset(l *lane, next int64, from ledger.Point, why string) {
	c.log.Error(why, "topic", l.key.Topic, "partition", l.key.Partition, "position", l.Next, "next", next)
	l.Reset(from)
	l.Next, l.Epoch, l.Started, l.stable, l.logStart, l.unsynced = next, -1, false, -1, 0, false
	l.compared, l.Witness, l.witnessed = 0, topicidentity.Record{}, time.Time{}
	l.Resets++
	l.rewind()
}

// holdUp pauses a lane that can't go on until something is changed on a cluster.
func (c *copier) holdUp(l *lane, cause error) {
	if l.Problem != cause.Error() {
		c.log.Error("a partition is blocked", "topic", l.key.Topic, "partition", l.key.Partition, "offset", l.Next, "error", cause)
	}
	pause := c.RefreshInterval
	if errors.Is(cause, kerr.NotEnoughReplicas) { // a leader that is cut off says so until it is replaced
		pause = min(pause, time.Second)
	}
	l.Problem, l.notBefore = cause.Error(), time.Now().Add(pause)
	l.rewind()
}

// advance notes that everything before an offset has been written.
func (c *copier) advance(l *lane, next int64, epoch int32) {
	if l.Problem != "" {
		c.log.Info("a partition has resumed", "topic", l.key.Topic, "partition", l.key.Partition)
	}
	l.Next, l.Epoch, l.Problem = next, epoch, ""
}

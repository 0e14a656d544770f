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

// A partitionState is the copier's state for one partition.
type partitionState struct {
	*ledger.Partition // the partition's ledger entry: how far it has been written to the target
	key               ledger.Key
	route             *route

	// The next offset to fetch, and the leader epoch before it. Fetching runs ahead of writing.
	ahead      int64
	aheadEpoch int32
	compared   int32 // the epoch of the last leader whose log was checked for the records read
	generation int   // incremented by rewind, so that the responses to earlier fetches are dropped
	fetching   bool
	notBefore  time.Time
	served     time.Time         // when a response last had records
	doubt      topicreader.Doubt // tracks out-of-range errors since the last good response
	witnessed  time.Time         // when the last check for a recreated topic was made; zero after an error

	// merge makes the copier merge small batches. It is set when sending one request per batch is too slow for the
	// partition, and cleared when the partition has caught up.
	merge  bool
	behind int64 // the lag after the last response with records

	// The source's log start offset and last stable offset, from the last response. Before the first, stable is -1.
	logStart, stable int64
	unsynced         bool // no MirrorMaker 2 offset sync has been written for the last copied record
}

// stateOf returns the state of a partition. A new state starts at the ledger's position.
func (c *copier) stateOf(key ledger.Key) *partitionState {
	if l := c.known[key]; l != nil {
		return l
	}
	l := &partitionState{Partition: c.ledger.Of(key), key: key, stable: -1}
	// Without transactions, a crash may have saved the offset mapping but not the position.
	l.Next = max(l.Next, l.End().Up)
	_, fit := l.Forward(l.End().Up - 1)
	// Write the last offset sync again: the previous process may have died between its commit and that write.
	l.unsynced = fit == ledger.Exact
	if end, ok := c.shortened[key]; ok {
		next, _ := l.Back(end)
		c.reset(l, next, ledger.Point{Up: next, Down: end}, "the copy has lost records: copying them again")
	}
	l.rewind()
	c.known[key] = l
	return l
}

// rewind resets the fetch position to the written position.
func (l *partitionState) rewind() {
	l.ahead, l.aheadEpoch = l.Next, l.Epoch
	l.generation++
}

// epochToCompare returns -1 unless the partition has a new leader, whose log must still be checked for the last record
// that was read. In that case it returns the leader epoch of that record.
func (l *partitionState) epochToCompare() int32 {
	if now := l.route.from.leader(l.key.Partition).epoch; l.aheadEpoch < now && l.compared != now {
		return l.aheadEpoch
	}
	return -1
}

// pace records the lag after a response, and turns merging on if the lag grows.
func (l *partitionState) pace(behind int64) {
	l.merge = behind > 0 && (l.merge || l.behind > 0 && behind > l.behind)
	l.behind = behind
}

const sourceReplaced = "the topic was deleted and recreated: its records are appended to the old ones in the copy"

// witnessDue reports whether the next fetch must check that the source topic was not recreated. Only a topic without an
// id needs this check, which rereads a known record, the witness.
func (l *partitionState) witnessDue(now time.Time) bool {
	const interval = time.Minute
	return l.route.from.id == [16]byte{} && now.Sub(l.witnessed) > interval
}

// verify resets a partition if its source or target topic was recreated since its position was saved.
func (c *copier) verify(l *partitionState) {
	changed := func(old, now [16]byte) bool { return old != now && old != [16]byte{} && now != [16]byte{} }
	switch r := l.route; {
	case changed(l.TargetID, r.to.id):
		c.reset(l, 0, ledger.Point{}, "the copy was deleted and recreated: copying the topic again from its start")
	case changed(l.SourceID, r.from.id):
		c.reset(l, 0, ledger.Point{}, sourceReplaced)
	}
	l.SourceID, l.TargetID = l.route.from.id, l.route.to.id
}

// relocate chooses a new position for a partition whose fetch offset is no longer valid on the source. If the source's
// log has diverged from the records that were read, the parameter end is the offset where it diverges. Otherwise the
// fetch offset was out of range, and the parameter end is the log's end offset.
func (c *copier) relocate(l *partitionState, end int64, diverged bool) {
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

func (c *copier) reset(l *partitionState, next int64, from ledger.Point, why string) {
	c.log.Error(why, "topic", l.key.Topic, "partition", l.key.Partition, "position", l.Next, "next", next)
	l.Reset(from)
	l.Next, l.Epoch, l.Started, l.stable, l.logStart, l.unsynced = next, -1, false, -1, 0, false
	l.compared, l.Witness, l.witnessed = 0, topicidentity.Record{}, time.Time{}
	l.Resets++
	l.rewind()
}

// block pauses a partition that can't continue until something changes on a cluster.
func (c *copier) block(l *partitionState, cause error) {
	if l.Problem != cause.Error() {
		c.log.Error("a partition is blocked", "topic", l.key.Topic, "partition", l.key.Partition, "offset", l.Next, "error", cause)
	}
	pause := c.RefreshInterval
	// Retry soon after this error: a leader that is cut off from its followers returns it until it is replaced.
	if errors.Is(cause, kerr.NotEnoughReplicas) {
		pause = min(pause, time.Second)
	}
	l.Problem, l.notBefore = cause.Error(), time.Now().Add(pause)
	l.rewind()
}

// advance notes that everything before an offset has been written.
func (c *copier) advance(l *partitionState, next int64, epoch int32) {
	if l.Problem != "" {
		c.log.Info("a partition has resumed", "topic", l.key.Topic, "partition", l.key.Partition)
	}
	l.Next, l.Epoch, l.Problem = next, epoch, ""
}

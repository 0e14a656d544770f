// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/mirror/internal/ledger"
)

// A groupSync translates the offsets of the source's consumer groups into offsets on the target. It uses ledgers, in
// which a flow records the target offset of each record that it copies. If this flow copies the topic, the offset is
// translated forward with this flow's ledger. If the topic is itself a copy, made by the opposite flow (from the target
// to the source), the offset is translated backward with that flow's ledger.
type groupSync struct {
	*flow
	transactional bool

	back              *tail[ledger.Ledger] // the opposite flow's ledger
	written, received *tail[checkpoints]   // the checkpoints written by this flow, and by the opposite flow
	out               topicWriter
	from, to          layout
}

func newGroups(f *flow, transactional bool) *groupSync {
	return &groupSync{
		flow: f, transactional: transactional,
		back:     ledgerTail(f.source, f.positionsName(f.Target)),
		written:  &tail[checkpoints]{cluster: f.target, topic: f.checkpointsName(f.Source), apply: (*checkpoints).apply},
		received: &tail[checkpoints]{cluster: f.source, topic: f.checkpointsName(f.Target), apply: (*checkpoints).apply},
		out:      topicWriter{cluster: f.target, topic: f.checkpointsName(f.Source), replicas: f.ReplicationFactor, log: f.log},
	}
}

// A move is a translated offset.
type move struct {
	checkpoint
	// echo is set if the offset on the source was committed by the opposite flow instead of by a consumer. Such an
	// offset came from the target, and must not be committed back there.
	echo bool
}

// sync translates the offsets of all groups once.
func (g *groupSync) sync(ctx context.Context) error {
	offsets, err := g.look(ctx)
	if err != nil {
		return err
	}
	var failures error
	moves := map[groupPartition]move{}
	for group, fetched := range offsets {
		if fetched.Err != nil && !errors.Is(fetched.Err, kerr.GroupIDNotFound) { // a share group has no offsets
			failures = fmt.Errorf("group %s of %s: %w", group, g.source.alias, fetched.Err)
		}
		fetched.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.At >= 0 {
				g.addMove(moves, group, o.Offset)
			}
		})
	}
	if g.SyncGroups {
		failures = errors.Join(failures, g.moveIdle(ctx, moves))
	}
	var records []*kgo.Record
	for at, m := range moves {
		if old, ok := g.written.state[at]; !ok || old != m.checkpoint {
			records = append(records, checkpointRecord(g.out.topic, at, m.checkpoint))
		}
	}
	return errors.Join(failures, g.out.write(ctx, records...))
}

// look reads the offsets of the source's groups, and the data needed to translate them. The order matters:
//
//   - The opposite flow's checkpoints are read before the offsets. That flow commits a group's offset first and writes
//     the checkpoint afterwards. In the other order, look could get an old offset with a newer checkpoint, and the
//     offset would not be recognized as an echo.
//   - This flow's ledger is read last, and up to the high watermark. So it lists every record of this flow that the
//     opposite flow has already passed on the target.
func (g *groupSync) look(ctx context.Context) (_ kadm.FetchOffsetsResponses, err error) {
	if g.from, err = g.source.layout(ctx); err != nil {
		return nil, err
	}
	if g.to, err = g.target.layout(ctx); err != nil {
		return nil, err
	}
	_, mirrorsBack := g.from.topics[g.back.topic]
	if _, ok := g.from.topics[g.received.topic]; ok {
		if err := g.received.catchUp(ctx, topicreader.LastStable); err != nil {
			return nil, err
		}
	}
	listed, err := g.source.admin.ListGroups(ctx)
	if err != nil && len(listed) == 0 {
		return nil, fmt.Errorf("list the groups of %s: %w", g.source.alias, err)
	}
	offsets := g.source.admin.FetchManyOffsets(ctx, slices.DeleteFunc(listed.Groups(), func(name string) bool { return !g.groups.selects(name) })...)
	if mirrorsBack || g.back.exists {
		if err := g.back.catchUp(ctx, topicreader.LastStable); err != nil {
			return nil, err
		}
	}
	if err := g.positions.catchUp(ctx, topicreader.HighWatermark); err != nil {
		return nil, err
	}
	return offsets, g.written.catchUp(ctx, topicreader.LastStable)
}

// addMove translates one offset of a group, if that is possible.
func (g *groupSync) addMove(moves map[groupPartition]move, group string, o kadm.Offset) {
	here := ledger.Key{Topic: o.Topic, Partition: o.Partition}
	there, offset, fit := g.translate(here, o.At)
	if fit == ledger.Unknown {
		return
	}
	at := groupPartition{group, there}
	if old, ok := g.written.state[at]; ok && fit == ledger.Earlier && old.Up <= o.At {
		offset = max(offset, old.Down) // the ledger is inexact here, but the last checkpoint may be closer
	}
	received, ok := g.received.state[groupPartition{group, here}]
	moves[at] = move{checkpoint{ledger.Point{Up: o.At, Down: offset}, o.Metadata}, ok && received.Down == o.At}
}

// translate takes a consumer's partition and offset on the source. It returns the target partition and offset of the
// first record that the consumer has not read.
func (g *groupSync) translate(here ledger.Key, offset int64) (there ledger.Key, _ int64, _ ledger.Fit) {
	name := g.copyName(here.Topic)
	copied := entry(&g.positions.state, here, g.from.topics[here.Topic], g.to.topics[name])
	if !g.copies(here.Topic) {
		copied = nil
	}
	origin, prefixed := ledger.Key{Topic: here.Topic, Partition: here.Partition}, true
	if !g.IdentityNames {
		origin.Topic, prefixed = strings.CutPrefix(here.Topic, g.Target.Alias+g.Separator)
	}
	var original *ledger.Partition
	if prefixed {
		original = entry(&g.back.state, origin, g.to.topics[origin.Topic], g.from.topics[here.Topic])
	}
	mutual := g.IdentityNames && g.copies(here.Topic) && (original != nil || g.opposite != nil && g.opposite.copies(here.Topic))
	switch {
	case mutual && copied != nil && original != nil:
		down, fit := g.translateMutual(copied, original, offset)
		return here, down, fit
	case mutual:
	case copied != nil:
		down, fit := copied.Forward(offset)
		return ledger.Key{Topic: name, Partition: here.Partition}, down, fit
	case original != nil:
		up, fit := original.Back(offset)
		return origin, up, fit
	}
	return there, 0, ledger.Unknown
}

// translateMutual translates an offset of a topic that is mirrored in both directions under one name. Each cluster has
// the records produced on both clusters, but in a different order. So translateMutual finds two unread records on the
// target: the first that was produced on the source, and the first that was produced on the target. The consumer
// resumes at the earlier of the two.
func (g *groupSync) translateMutual(copied, original *ledger.Partition, offset int64) (int64, ledger.Fit) {
	forward, forwardFit := copied.Forward(offset)
	back, backFit := original.Back(offset)
	// The consumer has read all records that this flow has copied. Records that it copies later will land after the
	// backward translation, so resuming there skips none of them.
	if forwardFit == ledger.AtEnd && g.transactional {
		return back, backFit
	}
	return min(forward, back), min(forwardFit, backFit)
}

// entry returns a ledger's entry for a partition, or nil if either of its topics has since been deleted or recreated.
func entry(l *ledger.Ledger, key ledger.Key, source, target topicLayout) *ledger.Partition {
	p := l.Partitions[key]
	if p == nil || p.SourceID != source.id || p.TargetID != target.id || int(key.Partition) >= len(target.leaders) {
		return nil
	}
	return p
}

// moveIdle commits translated offsets on the target, for the groups that have no members there. It normally only
// advances an offset. It rewinds one only if the group has rewound on the source, and the target's offset is still the
// one that this flow committed.
func (g *groupSync) moveIdle(ctx context.Context, moves map[groupPartition]move) (failure error) {
	byGroup := map[string][]groupPartition{}
	for at, m := range moves {
		if !m.echo {
			byGroup[at.group] = append(byGroup[at.group], at)
		}
	}
	for group, has := range g.target.admin.FetchManyOffsets(ctx, slices.Collect(maps.Keys(byGroup))...) {
		var offsets kadm.Offsets
		for _, at := range byGroup[group] {
			m, old := moves[at], g.written.state[at]
			now, ok := has.Fetched.Lookup(at.Topic, at.Partition)
			if now.Err == nil && (!ok || now.At < m.Down || now.At > m.Down && now.At == old.Down && m.Up < old.Up) {
				offsets.Add(kadm.Offset{Topic: at.Topic, TopicID: g.to.topics[at.Topic].id, Partition: at.Partition, At: m.Down, LeaderEpoch: -1, Metadata: m.metadata})
			}
		}
		err := has.Err
		if (err == nil || errors.Is(err, kerr.GroupIDNotFound)) && len(offsets) > 0 {
			var committed kadm.OffsetResponses
			if committed, err = g.target.admin.CommitOffsets(ctx, group, offsets); err == nil {
				err = committed.Error()
			}
		}
		// These two errors are expected: they mean that the group has members on the target.
		if err != nil && !errors.Is(err, kerr.UnknownMemberID) && !errors.Is(err, kerr.RebalanceInProgress) {
			failure = fmt.Errorf("move group %s on %s: %w", group, g.target.alias, clientconfig.Needs("READ", err))
		}
	}
	return failure
}

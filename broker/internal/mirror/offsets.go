// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
)

// renewAfter is the age at which a copied offset is committed again, so that it does not expire here while the source
// still has it.
const renewAfter = time.Hour

type groupPartition struct {
	group, topic string
	index        int32
}

// A commit is an offset that the mirror has committed for a group.
type commit struct {
	offset int64
	at     time.Time
}

// followGroups copies the offsets that the source's groups have committed for mirror topics. If a topic has a
// leaderless partition, not all of its offsets can be copied, so followGroups removes it from l.current.
func (m *Manager) followGroups(ctx context.Context, l pollResult) error {
	listed, err := kadm.NewClient(m.source).ListGroups(ctx)
	if err != nil {
		err = fmt.Errorf("list the source's groups: %w", err) // the groups of the brokers that responded are still copied
	}
	groups := slices.DeleteFunc(listed.Groups(), func(name string) bool {
		return !m.cfg.SelectGroups.MatchString(name) || listed[name].ProtocolType == "share"
	})
	if len(groups) == 0 {
		return err
	}
	theirs := kadm.NewClient(m.source).FetchManyOffsets(ctx, groups...)
	ours := kadm.NewClient(m.local).FetchManyOffsets(ctx, groups...)
	status, failed := mirrors.List(ctx, m.local, slices.Collect(maps.Keys(l.current))...)
	if failed != nil {
		return failed
	}
	mirrored := make(map[string][]mirrors.Partition)
	for _, t := range status {
		mirrored[t.Name] = t.Partitions
	}
	for _, group := range groups {
		failed := cmp.Or(theirs[group].Err, ours[group].Err)
		if failed == nil {
			failed = m.commit(ctx, l, group, m.changed(group, theirs[group].Fetched, ours[group].Fetched, mirrored))
		}
		if failed != nil && !errors.Is(failed, kerr.GroupIDNotFound) {
			err = cmp.Or(err, fmt.Errorf("copy the offsets of group %q: %w", group, failed))
		}
	}
	maps.DeleteFunc(l.current, func(name string, _ *topics.Topic) bool {
		return mirrored[name] == nil || slices.ContainsFunc(mirrored[name], func(p mirrors.Partition) bool { return p.End < 0 })
	})
	maps.DeleteFunc(m.commits, func(_ groupPartition, c commit) bool { return time.Since(c.at) > 2*renewAfter })
	return err
}

// changed returns the offsets to commit for a group, given its offsets at the source (theirs) and here (ours). Each
// offset is capped at the end of the mirrored partition. An offset moves back only if the mirror itself committed it,
// so the progress of local consumers is never undone.
func (m *Manager) changed(group string, theirs, ours kadm.OffsetResponses, mirrored map[string][]mirrors.Partition) (offsets []kadm.Offset) {
	for _, o := range theirs.Sorted() {
		parts := mirrored[o.Topic]
		if o.Err != nil || o.At < 0 || o.Partition < 0 || int(o.Partition) >= len(parts) || parts[o.Partition].End < 0 {
			continue
		}
		have, ok := ours.Lookup(o.Topic, o.Partition)
		last, known := m.commits[groupPartition{group, o.Topic, o.Partition}]
		switch o.At = min(o.At, parts[o.Partition].End); {
		case !ok, o.At > have.At:
		case o.At == have.At && (o.Metadata != have.Metadata || time.Since(last.at) >= renewAfter):
		case o.At < have.At && known && last.offset == have.At:
		default:
			continue
		}
		offsets = append(offsets, o.Offset)
	}
	return offsets
}

// commit commits the given offsets, which are sorted by topic. It acts as an admin client, so the coordinator rejects
// the offsets if the group has members here. The offsets carry no leader epoch, because the source's epochs are
// meaningless here.
func (m *Manager) commit(ctx context.Context, l pollResult, group string, offsets []kadm.Offset) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	offsets = slices.DeleteFunc(offsets, func(o kadm.Offset) bool { return !l.current[o.Topic].Config().Mirror.Copies() })
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic, TopicID: l.current[o.Topic].ID})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: o.Partition, Offset: o.At, LeaderEpoch: -1, Metadata: &o.Metadata})
	}
	if len(offsets) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, m.local)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	if errors.Is(err, kerr.UnknownMemberID) { // the group has members
		return nil
	}
	if err != nil {
		return err
	}
	for _, o := range offsets {
		m.commits[groupPartition{group, o.Topic, o.Partition}] = commit{o.At, time.Now()}
	}
	return nil
}

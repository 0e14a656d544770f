// SPDX-License-Identifier: Apache-2.0

package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A Progress is a group with its lag in each partition.
type Progress struct {
	Group
	Lag        int64 `json:"lag"`               // the sum over all partitions whose lag is known
	Unknown    int   `json:"unknown,omitempty"` // the number of other partitions
	Partitions []Lag `json:"partitions"`
}

// A Lag is how far behind a group is in one partition.
type Lag struct {
	TopicPartition
	Committed int64  `json:"committed"` // -1 if no offset is committed
	Start     int64  `json:"start"`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"` // -1: unknown
	Metadata  string `json:"metadata,omitempty"`
	Member    string `json:"member,omitempty"`
	Client    string `json:"client,omitempty"`
	Host      string `json:"host,omitempty"`
}

// ProgressOf returns a group's lag in all partitions of the topics in which it has a committed offset or an assigned
// partition. Without a committed offset, the lag is counted from the start of the log. A share group has only the
// partitions that the broker tracks for it.
func ProgressOf(ctx context.Context, adm *kadm.Client, g Group) (Progress, error) {
	d := Progress{Group: g, Partitions: []Lag{}}
	committed, shared, err := offsetsOf(ctx, adm, g.Name, g.Type == Share)
	if err != nil {
		return d, fmt.Errorf("committed offsets: %w", err)
	}
	var of []TopicPartition
	for _, m := range g.Members {
		of = append(of, m.Assigned...)
	}
	committed.Each(func(o kadm.OffsetResponse) { of = append(of, TopicPartition{o.Topic, o.Partition}) })
	if g.Type != Share {
		if of, err = withSiblings(ctx, adm, of); err != nil {
			return d, err
		}
	}
	Sort(of)
	of = slices.Compact(of)
	starts, ends, err := Ranges(ctx, adm, of)
	if err != nil {
		return d, err
	}
	for _, tp := range of {
		m := g.memberOf(tp)
		p := Lag{
			TopicPartition: tp, Committed: -1, Lag: -1, Member: m.Member, Client: m.Client, Host: m.Host,
			Start: OffsetOf(starts, tp), End: OffsetOf(ends, tp),
		}
		if o, ok := committed.Lookup(tp.Topic, tp.Partition); ok && o.Err == nil {
			p.Committed, p.Metadata = o.At, o.Metadata
		}
		if o, ok := shared.Lookup(tp.Topic, tp.Partition); ok && o.Err == nil {
			p.Lag = o.Lag // the broker's figure, because a share group finishes records out of order
		} else if p.Start >= 0 && p.End >= 0 {
			p.Lag = max(p.End-max(p.Committed, p.Start), 0)
		}
		if d.Lag += max(p.Lag, 0); p.Lag < 0 {
			d.Unknown++
		}
		d.Partitions = append(d.Partitions, p)
	}
	return d, nil
}

// withSiblings appends all partitions of the given partitions' topics.
func withSiblings(ctx context.Context, adm *kadm.Client, of []TopicPartition) ([]TopicPartition, error) {
	if len(of) == 0 { // listing no topics would list all
		return nil, nil
	}
	names := map[string]bool{}
	for _, tp := range of {
		names[tp.Topic] = true
	}
	topics, err := adm.ListTopicsWithInternal(ctx, slices.Sorted(maps.Keys(names))...)
	if err != nil {
		return nil, fmt.Errorf("partitions: %w", err)
	}
	topics.EachPartition(func(p kadm.PartitionDetail) { of = append(of, TopicPartition{p.Topic, p.Partition}) })
	return of, nil
}

// ListingFailed reports whether listing offsets failed for any reason except a partition without a leader. That
// partition is merely missing from the result.
func ListingFailed(err error) bool { return err != nil && !errors.Is(err, kerr.LeaderNotAvailable) }

// Ranges lists the start and end offsets of the partitions' topics. It omits partitions without a leader.
func Ranges(ctx context.Context, adm *kadm.Client, of []TopicPartition) (starts, ends kadm.ListedOffsets, err error) {
	var topics []string
	for _, tp := range of {
		topics = append(topics, tp.Topic)
	}
	topics = slices.Compact(topics)
	if len(topics) == 0 {
		return nil, nil, nil
	}
	if starts, err = adm.ListStartOffsets(ctx, topics...); ListingFailed(err) {
		return nil, nil, fmt.Errorf("start offsets: %w", err)
	}
	if ends, err = adm.ListEndOffsets(ctx, topics...); ListingFailed(err) {
		return nil, nil, fmt.Errorf("end offsets: %w", err)
	}
	return starts, ends, nil
}

// OffsetOf returns the listed offset of a partition, or -1 if there is none.
func OffsetOf(listed kadm.ListedOffsets, of TopicPartition) int64 {
	if o, ok := listed.Lookup(of.Topic, of.Partition); ok && o.Err == nil {
		return o.Offset
	}
	return -1
}

// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// offsets are those up to which partitions are to be processed and committed.
type offsets map[assign.Partition]int64

// reach waits until what records have done is in some partitions of the store.
//
// A task that has committed a record has also written what follows from it: so the tasks behind it have to come as
// far as the ends that its topics have then.
func (s *source) reach(ctx context.Context, after []position, partitions []int32) error {
	if len(after) == 0 {
		return nil
	}
	if s.global {
		return s.reachGlobal(after)
	}
	way, needs := s.way, offsets{}
	for _, at := range after {
		if readerOf(way, at.topic) == nil {
			return fmt.Errorf("%w: store %q is not fed by topic %q", ErrInvalidQuery, s.name, at.topic)
		}
		if err := s.checkPartition(at); err != nil {
			return err
		}
		p := assign.Partition{Topic: at.topic, Num: at.partition}
		needs[p] = max(needs[p], at.offset+1)
	}
	for hops := s.hops; len(needs) > 0 && hops > 0; hops-- {
		err := s.awaitInputs(ctx, way, needs)
		if err == nil {
			needs, err = s.endsBehind(ctx, way, needs, partitions)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// longest bounds the number of topics that a record passes on a way. The topics of a join by foreign key make a circle,
// which a record passes twice at most.
func longest(way []*plan.Sub) int {
	n := 1
	for _, from := range way {
		for _, to := range way {
			n += 2 * len(between(from, to))
		}
	}
	return n
}

// endsBehind returns the ends of the topics on a way that records of some partitions go to next. Of a topic at the way's
// end it takes the partitions that are asked.
func (s *source) endsBehind(ctx context.Context, way []*plan.Sub, done offsets, asked []int32) (offsets, error) {
	topics := map[string]bool{}
	for p := range done {
		for _, topic := range behind(way, p.Topic) {
			topics[topic] = true
		}
	}
	var next []assign.Partition
	for topic := range topics {
		parts, err := s.partitionsOf(topic, len(behind(way, topic)) == 0, asked)
		if err != nil {
			return nil, err
		}
		next = append(next, parts...)
	}
	if len(next) == 0 {
		return nil, nil
	}
	var line assign.Partition // an open transaction in one partition must not hold up the lookups in others
	if len(next) == 1 {
		line = next[0]
	}
	wanted, err := s.ends.wait(ctx, s.ends.add(line, endsWanted{partitions: next}))
	return wanted.ends, err
}

// endsWanted are partitions whose ends a query waits for.
type endsWanted struct {
	partitions []assign.Partition
	ends       offsets
}

// listEnds asks the brokers for the ends that some queries want.
func (s *source) listEnds(ctx context.Context, _ assign.Partition, all []*endsWanted) error {
	partitions := map[assign.Partition]bool{}
	for _, w := range all {
		for _, p := range w.partitions {
			partitions[p] = true
		}
	}
	ends, err := s.app.Ends(ctx, slices.Collect(maps.Keys(partitions)))
	if err != nil {
		return err
	}
	for _, w := range all {
		w.ends = offsets{}
		for _, p := range w.partitions {
			if end, ok := ends[p]; ok {
				w.ends[p] = end.Offset
			}
		}
	}
	return nil
}

// behind lists the topics on a way that the reader of a topic writes.
func behind(way []*plan.Sub, topic string) (topics []string) {
	from := readerOf(way, topic)
	for _, to := range way {
		topics = append(topics, between(from, to)...)
	}
	return topics
}

// readerOf returns the sub-topology on a way that reads a topic, nil if there is none.
func readerOf(way []*plan.Sub, topic string) *plan.Sub {
	for _, sub := range way {
		if reads(sub, topic) {
			return sub
		}
	}
	return nil
}

// checkPartition fails if a position's topic lacks its partition, or if the instance does not know the topic yet.
func (s *source) checkPartition(at position) error {
	n, err := s.app.Partitions(at.topic)
	if err == nil && (at.partition >= n || at.partition < 0) {
		return fmt.Errorf("%w: topic %q has %d partitions, so there is no partition %d", ErrInvalidQuery, at.topic, n, at.partition)
	}
	return err
}

// reachGlobal reports whether a global table has come as far as some records: it reads its topic all the time.
func (s *source) reachGlobal(after []position) error {
	read := s.app.Progress().Globals
	for _, at := range after {
		if at.topic != s.sub.Name {
			return fmt.Errorf("%w: store %q is not fed by topic %q", ErrInvalidQuery, s.name, at.topic)
		}
		if err := s.checkPartition(at); err != nil {
			return err
		}
		i := slices.IndexFunc(read, func(in engine.InputProgress) bool { return in.Topic == at.topic && in.Partition == at.partition })
		if i < 0 {
			return fmt.Errorf("%w: it has not begun to read partition %d", errBehind, at.partition)
		}
		if read[i].Position <= at.offset {
			return fmt.Errorf("%w: it has read partition %d up to offset %d", errBehind, at.partition, read[i].Position-1)
		}
	}
	return nil
}

// wayTo lists those of all sub-topologies that records pass to the last one.
func wayTo(last *plan.Sub, all []*plan.Sub) []*plan.Sub {
	var way []*plan.Sub
	seen := map[*plan.Sub]bool{}
	var visit func(sub *plan.Sub)
	visit = func(sub *plan.Sub) {
		if seen[sub] {
			return
		}
		seen[sub] = true
		for _, up := range all {
			if len(between(up, sub)) > 0 {
				visit(up)
			}
		}
		way = append(way, sub)
	}
	visit(last)
	return way
}

// between lists the topics that one sub-topology writes for another one: repartition topics, and those
// that connect two topologies.
func between(from, to *plan.Sub) []string {
	var topics []string
	for _, n := range from.Nodes {
		if n.Kind == plan.Sink && (n.Internal || from.Topology != to.Topology && n.Topic != "") && reads(to, n.Topic) {
			topics = append(topics, n.Topic)
		}
	}
	return topics
}

func reads(sub *plan.Sub, topic string) bool {
	return slices.ContainsFunc(sub.Sources, func(n *plan.Node) bool { return n.Reads(topic) })
}

// partitionsOf lists the partitions of a topic, or for the store's own sub-topology those that are asked.
func (s *source) partitionsOf(topic string, last bool, asked []int32) ([]assign.Partition, error) {
	var parts []assign.Partition
	if last {
		for _, p := range asked {
			parts = append(parts, assign.Partition{Topic: topic, Num: p})
		}
		return parts, nil
	}
	n, err := s.app.Partitions(topic)
	for p := range n {
		parts = append(parts, assign.Partition{Topic: topic, Num: p})
	}
	return parts, err
}

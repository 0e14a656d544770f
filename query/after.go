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

// offsets maps partitions to the offsets up to which they must be processed and committed.
type offsets map[assign.Partition]int64

// awaitRecords waits until the effects of some records are visible in the given partitions of the store.
//
// A record may pass through several topics on its way to the store. Once a task has committed the record, the task's
// output topics contain all of its effects. So awaitRecords then reads the end offsets of those topics, waits until
// their readers have committed up to these offsets, and repeats that until it reaches the store.
func (s *source) awaitRecords(ctx context.Context, after []position, partitions []int32) error {
	if len(after) == 0 {
		return nil
	}
	if s.global {
		return s.checkGlobal(after)
	}
	path, needs := s.path, offsets{}
	for _, at := range after {
		if readerOf(path, at.topic) == nil {
			return fmt.Errorf("%w: store %q is not fed by topic %q", ErrInvalidQuery, s.name, at.topic)
		}
		if err := s.checkPartition(at); err != nil {
			return err
		}
		p := assign.Partition{Topic: at.topic, Num: at.partition}
		needs[p] = max(needs[p], at.offset+1)
	}
	for hops := s.hops; len(needs) > 0 && hops > 0; hops-- {
		err := s.awaitInputs(ctx, path, needs)
		if err == nil {
			needs, err = s.downstreamEnds(ctx, path, needs, partitions)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxHops returns an upper bound on the number of topics that a record passes on a path (see pathTo). The topics of a
// foreign-key join form a cycle, which a record passes at most twice.
func maxHops(path []*plan.Sub) int {
	n := 1
	for _, from := range path {
		for _, to := range path {
			n += 2 * len(between(from, to))
		}
	}
	return n
}

// downstreamEnds takes one step along the path towards the store. It finds the tasks that read the partitions in the
// map done, and returns the end offsets of the topics on the path that those tasks write. For a topic at the end of the
// path, it includes only the queried partitions.
func (s *source) downstreamEnds(ctx context.Context, path []*plan.Sub, done offsets, queried []int32) (offsets, error) {
	topics := map[string]bool{}
	for p := range done {
		for _, topic := range downstreamTopics(path, p.Topic) {
			topics[topic] = true
		}
	}
	var next []assign.Partition
	for topic := range topics {
		parts, err := s.partitionsOf(topic, len(downstreamTopics(path, topic)) == 0, queried)
		if err != nil {
			return nil, err
		}
		next = append(next, parts...)
	}
	if len(next) == 0 {
		return nil, nil
	}
	// Lookups in the same queue are sent as one request, which may wait for open transactions to end. A lookup of a
	// single partition uses that partition's own queue, so that a transaction in another partition cannot delay it.
	// Lookups of several partitions share the queue with the zero key.
	var queue assign.Partition
	if len(next) == 1 {
		queue = next[0]
	}
	wanted, err := s.ends.wait(ctx, s.ends.add(queue, endsWanted{partitions: next}))
	return wanted.ends, err
}

// endsWanted is one query's request for the end offsets of some partitions.
type endsWanted struct {
	partitions []assign.Partition
	ends       offsets
}

// listEnds fetches the end offsets for a batch of queries from the brokers.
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

// downstreamTopics lists the topics on a path that are written by the sub-topology that reads topic.
func downstreamTopics(path []*plan.Sub, topic string) (topics []string) {
	from := readerOf(path, topic)
	for _, to := range path {
		topics = append(topics, between(from, to)...)
	}
	return topics
}

// readerOf returns the sub-topology on a path that reads a topic, or nil.
func readerOf(path []*plan.Sub, topic string) *plan.Sub {
	for _, sub := range path {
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

// checkGlobal returns an error that wraps errBehind if a global table has not read the given records yet. There is no
// commit to trigger, because a global table reads its topic continuously.
func (s *source) checkGlobal(after []position) error {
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

// pathTo returns the path to the sub-topology last: a list of that sub-topology and all that are upstream of it.
func pathTo(last *plan.Sub, all []*plan.Sub) []*plan.Sub {
	var path []*plan.Sub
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
		path = append(path, sub)
	}
	visit(last)
	return path
}

// between lists the topics that one sub-topology writes and another reads: repartition topics, and topics that connect
// two topologies.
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

// partitionsOf lists the partitions of a topic. The flag last says that the store's own sub-topology reads the topic;
// then only the queried partitions are listed.
func (s *source) partitionsOf(topic string, last bool, queried []int32) ([]assign.Partition, error) {
	var parts []assign.Partition
	if last {
		for _, p := range queried {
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

// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// Records with equal keys reach the same task only if all their producers use the same partitioner. To find out which
// one they use, tasks check each key and rule out the partitioners that would have put it in another partition.
//
// One stray record must not rule out the right partitioner. So the instance first consults the cluster: the offset
// metadata shows what other tasks have ruled out, and then a sample of unread keys votes. This happens only a few
// times in the life of an application.

const (
	// A topic's sample is up to sampledOffsets unread offsets from each of up to sampledPartitions partitions.
	sampledOffsets, sampledPartitions = 200, 16
	// sampleTimeout bounds a worker's wait for the cluster. After the timeout, the key being checked decides alone.
	sampleTimeout = 3 * time.Second
)

// keyChecks holds the state of the partitioner checks that the tasks of an instance share.
type keyChecks struct {
	*env
	groups    map[*plan.Node]*keyedGroup // by checked source; immutable once tasks run
	misplaced atomic.Int64               // sources with misplaced records
}

// A keyedGroup is a group of co-partitioned sources, with the partitioners that no task of this instance has ruled out.
type keyedGroup struct {
	*plan.KeyedGroup
	set       chan partitioning.Set // holds the set; receiving it acts as a lock
	misplaced map[*plan.Node]*atomic.Bool
}

func (k *keyChecks) findGroups() {
	k.groups = map[*plan.Node]*keyedGroup{}
	for _, planned := range k.plan.KeyedGroups() {
		g := &keyedGroup{planned, make(chan partitioning.Set, 1), map[*plan.Node]*atomic.Bool{}}
		g.set <- g.Allowed
		for _, n := range g.Checked {
			if n.OwnKey != nil { // otherwise its keys have no type
				k.groups[n], g.misplaced[n] = g, new(atomic.Bool)
			}
		}
	}
}

// rule implements task.Config.Keys.
func (k *keyChecks) rule(source *plan.Node, topic string) *task.KeyRule {
	g, known := k.groups[source], k.topics.Load()
	if g == nil || known.Topics[topic].Partitions < 2 {
		return nil
	}
	return &task.KeyRule{
		Group: g.KeyedGroup, Topics: plan.Topics(g.Sources, known.Matches), Partitions: known.Topics[topic].Partitions,
		Agree: func(known, fits partitioning.Set) (partitioning.Set, error) { return k.agree(g, known, fits) },
		Misplaced: func() {
			if !g.misplaced[source].Swap(true) {
				k.misplaced.Add(1)
			}
		},
	}
}

// agree implements task.KeyRule.Agree.
func (k *keyChecks) agree(g *keyedGroup, known, fits partitioning.Set) (partitioning.Set, error) {
	set := <-g.set
	defer func() { g.set <- set }()
	if set &= known; set.Splits(fits) {
		ctx, cancel := context.WithTimeout(k.hard, sampleTimeout)
		defer cancel()
		var err error
		if set, err = k.askCluster(ctx, g, set, fits); err != nil {
			k.log.Debug("the partitioner of a topic is inferred from the keys of this instance alone", "err", err)
		}
	}
	if set == 0 {
		return 0, fmt.Errorf("the stored rows of %q came from producers with different partitioners, so equal keys do not meet: "+
			"Repartition these streams or write the topics with one partitioner, and reset the application", plan.Topics(g.Checked, k.topics.Load().Matches))
	}
	if set.Splits(fits) {
		set &= fits
	}
	return set, nil
}

// A samplePartition is a partition whose keys are to be sampled.
type samplePartition struct {
	kafkaio.Partition
	source *plan.Node
	from   int64
}

// askCluster removes from the argument set the partitioners that other tasks have ruled out, and then those that lose
// the vote of unread keys. On an error it returns the partitioners that are left so far.
func (k *keyChecks) askCluster(ctx context.Context, g *keyedGroup, set, fits partitioning.Set) (partitioning.Set, error) {
	known := k.topics.Load()
	var parts []kafkaio.Partition
	sources := map[string]*plan.Node{}
	for _, topic := range plan.Topics(g.Checked, known.Matches) {
		sources[topic] = g.Checked[slices.IndexFunc(g.Checked, func(n *plan.Node) bool { return n.Reads(topic) })]
		parts = append(parts, kafkaio.Partitions(topic, known.Topics[topic].Partitions)...)
	}
	committed, err := k.cluster.Committed(ctx, parts)
	if err != nil {
		return set, err
	}
	for p, at := range committed {
		set &= task.CommittedSchemes(at.Metadata, sources[p.Topic], g.Allowed)
	}
	if !set.Splits(fits) {
		return set, nil
	}
	ranges, err := k.cluster.Ranges(ctx, parts)
	if err != nil {
		return set, err
	}
	var unread []samplePartition
	count := map[string]int{}
	for _, p := range parts {
		at, begun := committed[p]
		from, source := max(at.Offset, ranges[p].Start), sources[p.Topic]
		// Skip records that will never be read: they may predate a change of producers or of the partition count.
		if from < ranges[p].End && (begun || source.Reset.From == plan.ResetStart) && count[p.Topic] < sampledPartitions {
			count[p.Topic]++
			unread = append(unread, samplePartition{p, source, from})
		}
	}
	samples := make([][]partitioning.Sample, len(unread))
	err = parallel.UntilError(ctx, len(unread), sampledPartitions, func(ctx context.Context, i int) (err error) {
		samples[i], err = k.sampleKeys(ctx, unread[i], ranges[unread[i].Partition].End, set)
		return err
	})
	return set.Vote(slices.Concat(samples...)), err
}

// sampleKeys reads the first unread keys of a partition. For each key, it returns which of the given partitioners would
// put the key in that partition.
func (k *keyChecks) sampleKeys(ctx context.Context, p samplePartition, end int64, set partitioning.Set) (samples []partitioning.Sample, _ error) {
	topic, seen := k.topics.Load().Topics[p.Topic], map[string]bool{}
	at := partitioning.Position{Partition: p.Num, Partitions: topic.Partitions, Window: p.source.KeySuffix}
	err := kafkaio.Each(ctx, k.cluster.Read(p.Partition, topic.ID, p.from, min(end, p.from+sampledOffsets)), func(r *plan.Raw) error {
		if r.Key != nil && !seen[string(r.Key)] {
			seen[string(r.Key)] = true
			samples = append(samples, partitioning.Sample{Fits: set.Fitting(r.Key, at), Timestamp: r.Timestamp})
		}
		return nil
	})
	return samples, err
}

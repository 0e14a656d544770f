// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// The topic configs that a trial reads.
const (
	cleanupPolicy  = "cleanup.policy"
	timestampType  = "message.timestamp.type"
	maxBytes       = "max.message.bytes"
	retentionMs    = "retention.ms"
	retentionBytes = "retention.bytes"
)

// A cut is the state of the deployed cluster at about one moment. The results in its ranges include the effects of all
// committed input before the event time settled, and of no input beyond its ranges.
type cut struct {
	topics  map[string]kafkaio.Topic
	configs map[string]map[string]string
	layout  *layout.Layout // nil if the application has saved none

	committed map[kafkaio.Partition]kafkaio.Position
	ranges    map[kafkaio.Partition]kafkaio.Range
	settled   int64 // never, unless the application has unprocessed records
	moving    bool  // the application has unprocessed records
	finished  bool  // the application has closed all its windows
}

func (c *cut) partitions(topics ...string) (all []kafkaio.Partition) {
	for _, name := range topics {
		all = append(all, kafkaio.Partitions(name, c.topics[name].Partitions)...)
	}
	return all
}

func (c *cut) compacts(topic string) bool {
	return strings.Contains(c.configs[topic][cleanupPolicy], "compact")
}

// truncated reports whether records have been deleted from the start of a partition, other than by compaction.
func (c *cut) truncated(p kafkaio.Partition) bool {
	return c.ranges[p].Start > 0 && c.configs[p.Topic][cleanupPolicy] != "compact"
}

// grownAt returns the offset before which the records of an input were partitioned for fewer partitions. Their state has
// moved since, so they cannot be replayed.
func (c *cut) grownAt(p kafkaio.Partition) int64 {
	if c.layout == nil || int(p.Num) >= len(c.layout.Grown[p.Topic]) {
		return 0
	}
	return c.layout.Grown[p.Topic][p.Num]
}

// reads reports whether the deployed version reads a topic.
func (c *cut) reads(topic string) bool {
	if c.layout != nil {
		if _, ok := c.layout.Sources[topic]; ok {
			return true
		}
	}
	return slices.ContainsFunc(c.partitions(topic), func(p kafkaio.Partition) bool { _, ok := c.committed[p]; return ok })
}

// describeCluster returns a cut without offsets.
func (r *run) describeCluster(ctx context.Context) (c *cut, err error) {
	c = &cut{settled: never}
	if c.topics, err = r.Deployed.AllTopics(ctx); err != nil {
		return nil, err
	}
	for _, journal := range []string{plan.RescaleTopic(r.plan.App), layout.RestoreTopic(r.plan.App)} {
		if _, ok := c.topics[journal]; ok {
			return nil, fmt.Errorf("topic %s exists: a rescale or a return to a savepoint is unfinished", journal)
		}
	}
	if err := layout.Load(ctx, r.Deployed, plan.LayoutTopic(r.plan.App), c.topics, &c.layout); err != nil {
		return nil, err
	}
	c.configs, err = r.Deployed.TopicConfigs(ctx, slices.Collect(maps.Keys(c.topics)), []string{cleanupPolicy, timestampType, maxBytes, retentionMs, retentionBytes})
	return c, err
}

// takeCut reads the committed offsets, then the ends of what the application writes, then the ends of its input.
func (r *run) takeCut(ctx context.Context) (err error) {
	c, between := r.cut, r.topicsBetweenTasks()
	written, others := slices.Clone(between), []string(nil)
	for _, res := range r.results {
		written = append(written, res.topic)
	}
	for _, n := range r.flows.where(paces) {
		written = append(written, r.plan.Changelog(n.Stores[0].Name))
	}
	if r.chooses() {
		others = slices.DeleteFunc(slices.Collect(maps.Keys(c.topics)), r.plan.Private)
	}
	if c.committed, err = r.Deployed.AllCommitted(ctx, false); err == nil && len(c.committed) == 0 {
		c.committed, err = r.Deployed.AllCommitted(ctx, true) // the first commit may be under way
	}
	if err != nil {
		return err
	}
	if len(c.committed) == 0 {
		return fmt.Errorf("no application %q is deployed on these brokers: its group has no offsets", r.plan.App)
	}
	ends, err := r.Deployed.Settled(ctx, c.partitions(slices.Compact(slices.Sorted(slices.Values(written)))...), func([]kafkaio.Partition) {
		r.Log.Info("waiting for the deployed version's open transactions")
	})
	if err != nil {
		return err
	}
	for _, in := range r.inputs {
		others = append(others, in.topic)
	}
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(written, others))))
	if c.ranges, err = r.Deployed.Ranges(ctx, c.partitions(all...)); err != nil {
		return err
	}
	for p, end := range ends {
		c.ranges[p] = kafkaio.Range{Start: c.ranges[p].Start, End: end.Offset}
	}
	for _, at := range c.committed {
		c.finished = c.finished || task.Finished(at.Metadata)
	}
	for _, p := range c.partitions(between...) {
		if err := r.findUnprocessed(ctx, p); err != nil {
			return err
		}
	}
	for _, in := range r.inputs {
		if err := r.boundInput(ctx, in); err != nil {
			return err
		}
	}
	return nil
}

// topicsBetweenTasks returns the topics that the deployed version both writes and reads.
func (r *run) topicsBetweenTasks() (topics []string) {
	for _, n := range r.flows.nodes {
		if n.Kind == plan.Source && !n.Global && !n.Internal && r.writes(n.Topic) {
			topics = append(topics, n.Topic)
		}
	}
	if r.cut.layout != nil {
		for name, source := range r.cut.layout.Sources {
			if source.Internal {
				topics = append(topics, name)
			}
		}
		return topics
	}
	for _, internal := range r.plan.Internals(nil) {
		if !internal.Changelog {
			topics = append(topics, internal.Name)
		}
	}
	return topics
}

// findUnprocessed lowers the settled time to the earliest unprocessed record in a topic between tasks.
func (r *run) findUnprocessed(ctx context.Context, p kafkaio.Partition) error {
	c := r.cut
	if !c.reads(p.Topic) {
		return nil
	}
	at := c.committed[p]
	cursor := task.CursorOf(task.Origin{Position: task.Position{Offset: at.Offset}, Metadata: at.Metadata})
	return r.read(ctx, p, max(at.Offset, c.ranges[p].Start), c.ranges[p].End, func(record *plan.Raw) error {
		switch stamp := order.Unstamp(record); {
		case cursor.Has(stamp.Writer, record.Offset):
		case stamp.Writer == order.NoWriter:
			c.unprocessed(record.Timestamp)
		default:
			c.unprocessed(stamp.Key.Time)
		}
		return nil
	})
}

func (c *cut) unprocessed(eventTime int64) { c.moving, c.settled = true, min(c.settled, eventTime) }

// errEnough ends a call of the method read early, without a failure.
var errEnough = errors.New("enough records")

// read calls fn for the committed records of a deployed partition, in a range of offsets.
func (r *run) read(ctx context.Context, p kafkaio.Partition, from, end int64, fn func(*plan.Raw) error) error {
	err := kafkaio.Each(ctx, r.Deployed.Read(p, r.cut.topics[p.Topic].ID, from, end), fn)
	if _, deleted := errors.AsType[*kafkaio.OutOfRangeError](err); deleted {
		return fmt.Errorf("records were deleted while the trial read them, so start it again: %w", err)
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

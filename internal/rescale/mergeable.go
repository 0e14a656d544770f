// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"context"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// checkMergeable fails if merging the old partitions of a source could make one of its unread records late. The merge
// follows Kafka's timestamps, because only the application can decode an event time. Records that arrive after this
// check are merged in the order in which they were written, just like those that arrive after the rescale.
func (j *job) checkMergeable(ctx context.Context, source string) error {
	if !j.merges(source) {
		return j.checkSortable(ctx, source)
	}
	s, backlog := j.Layout.Sources[source], plan.BacklogTopic(j.app, source)
	remedy := fmt.Sprintf("let the application read them first (--until-end), or choose a multiple of %d partitions", s.Partitions)
	trusted := s.Internal || j.OrderedByTimestamp || j.Layout.OwnTime != nil && !*j.Layout.OwnTime
	times, earliest := j.timesOf(source), int64(math.MaxInt64)
	for _, topic := range []string{source, backlog} {
		firsts, err := j.firstUnread(ctx, topic)
		if err != nil {
			return err
		}
		if len(firsts) > 0 && !trusted {
			return fmt.Errorf("input %q has unread records whose Kafka timestamps may not be their event times, and merging its partitions could make them late: "+
				"%s; if the timestamps are in event-time order, pass --ordered-by-timestamp", source, remedy)
		}
		for n, first := range firsts {
			if first < times.inheritedBy(n).Beyond(times.old[n]) {
				return fmt.Errorf("partition %d of %q has unread records from before the time of other tasks, so merging the tasks would make them late: %s", n, source, remedy)
			}
			if topic == source {
				earliest = min(earliest, first)
			}
		}
	}
	if later, err := j.hasUnreadAfter(ctx, backlog, earliest); !later {
		return err
	}
	return fmt.Errorf("input %q has unread records from before those that an earlier rescale has left, so merging its partitions would make them late: %s", source, remedy)
}

// checkSortable covers an input that has gained partitions without a layout to show it, as after a reset. Sorting its
// older records merges partitions too.
func (j *job) checkSortable(ctx context.Context, input string) error {
	if !j.Stateless || j.OrderedByTimestamp {
		return nil
	}
	l, err := j.Log(ctx, input)
	if err != nil {
		return err
	}
	if strays, err := j.hasStrays(ctx, l, l.Partitions()); !strays {
		return err
	}
	return fmt.Errorf("input %q has unread records outside the partitions of their keys, and merging them by their Kafka timestamps could make them late: "+
		"if the timestamps are in event-time order, pass --ordered-by-timestamp; otherwise load the input again", input)
}

// firstUnread returns the timestamp of the first unread record in each partition of a topic that has one.
func (j *job) firstUnread(ctx context.Context, topic string) (map[int32]int64, error) {
	firsts, old := map[int32]int64{}, j.Before[topic]
	for n, p := range kafkaio.Partitions(topic, old.Partitions) {
		c := cursor{Reader: j.Kafka.Read(p, old.ID, old.Next[n], old.Ends[n])}
		more, err := c.more(ctx)
		if err != nil {
			return nil, err
		}
		if more {
			firsts[p.Num] = c.rest[0].Timestamp
		}
	}
	return firsts, nil
}

// hasUnreadAfter reports whether a topic has a partition that is not fully read, with a record after the given time.
func (j *job) hasUnreadAfter(ctx context.Context, topic string, ms int64) (bool, error) {
	old := j.Before[topic]
	for n, p := range kafkaio.Partitions(topic, old.Partitions) {
		if ms == math.MaxInt64 || old.Next[n] == old.Ends[n] {
			continue
		}
		if later, err := j.Kafka.Since(ctx, p, max(ms+1, 0)); err != nil || later.Offset >= 0 {
			return err == nil, err
		}
	}
	return false, nil
}

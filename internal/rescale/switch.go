// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// switchOver replaces the application's topics. Each step detects how much of it an earlier run has done.
func (j *job) switchOver(ctx context.Context) error {
	return topicadmin.Steps(ctx, j.growInputs, j.copyRest, j.replace, j.fill, j.commitOffsets, j.publish, j.cleanUp)
}

// growInputs adds the partitions, and waits for active producers to notice them.
func (j *job) growInputs(ctx context.Context) error {
	var inputs []string
	for _, m := range j.pending(func(m *move) bool { return m.Role == Backlog && m.Copy == nil && !j.rewrites(m.Input) }) {
		inputs = append(inputs, m.Input)
	}
	logs, err := j.Logs(ctx, inputs...)
	if err != nil || len(inputs) == 0 {
		return err
	}
	if err := j.step(ctx, "giving %d partitions to %s", j.Target, strings.Join(inputs, ", ")); err != nil {
		return err
	}
	small := slices.DeleteFunc(slices.Clone(inputs), func(input string) bool { return logs[input].Partitions() == j.Target })
	if err := j.Grow(ctx, j.Target, small, false); err != nil {
		return err
	}
	for _, input := range inputs {
		if was := j.Before[input]; was.Partitions != j.Target && !slices.Equal(logs[input].Ends[:was.Partitions], was.Ends) {
			j.Progress(fmt.Sprintf("%s is being written: waiting %s (--settle) for its producers to notice the new partitions", input, j.Settle))
			return backoff.Sleep(ctx, j.Settle)
		}
	}
	return nil
}

// copyRest copies the backlogs, which are the inputs' unread records. It also copies an input again if the input got
// more records while the rescale was interrupted.
func (j *job) copyRest(ctx context.Context) error {
	logs, err := j.Logs(ctx, j.inputs()...)
	if err != nil {
		return err
	}
	return j.copyAll(ctx, j.pending(func(m *move) bool {
		l := logs[m.Topic]
		return m.Copy == nil || m.Role == Input && j.isOld(m, l) && !slices.Equal(l.Ends, m.Copy.Of)
	}))
}

// isOld reports whether a copied topic is still the original, and not its replacement. If the cluster has no topic ids
// and the topic's deletion has begun, it counts as the original only if its end offsets are unchanged.
func (j *job) isOld(m *move, l topicadmin.Log) bool {
	return l.ID == j.Before[m.Topic].ID && (l.ID != [16]byte{} || !m.Deleting || slices.Equal(l.Ends, m.Copy.Of))
}

// replace replaces the old topics, and any partly filled new ones, by empty topics.
func (j *job) replace(ctx context.Context) error {
	if err := j.step(ctx, "deleting the old topics"); err != nil {
		return err
	}
	var names []string
	var fresh []kafkaio.NewTopic
	moves := j.pending(func(*move) bool { return true })
	for _, m := range slices.Backward(moves) { // inputs last, because other clients may write to them
		if err := j.checkCopy(ctx, m); err != nil {
			return err
		}
		if names = append(names, m.Topic); !m.isEmptyBacklog() {
			fresh = append(fresh, m.replacement())
		}
	}
	for _, m := range moves {
		m.Deleting = true
	}
	if err := j.save(ctx); err != nil {
		return err
	}
	if err := j.Drop(ctx, names...); err != nil {
		return err
	}
	if err := j.step(ctx, "creating the new topics"); err != nil {
		return err
	}
	return j.Create(ctx, fresh)
}

// checkCopy returns an error unless a topic can be deleted without losing data.
func (j *job) checkCopy(ctx context.Context, m *move) error {
	logs, err := j.Logs(ctx, m.Topic, j.copyOf(m))
	l, c := logs[m.Topic], logs[j.copyOf(m)]
	switch old := j.isOld(m, l); {
	case err != nil:
		return err
	case !slices.Equal(c.Ends, m.Copy.Counts) || slices.Max(c.Starts) > 0:
		return fmt.Errorf("topic %q, the copy of %q, was changed or deleted", j.copyOf(m), m.Topic)
	case old && !slices.Equal(l.Ends, m.Copy.Of):
		return fmt.Errorf("topic %q is being written: stop its producers", m.Topic)
	case old || m.Role != Input:
		return nil
	}
	ours := j.Readers(c, c.Starts, c.Ends)
	for n, r := range j.Readers(l, l.Starts, l.Ends) {
		same := l.Ends[n] == 0
		if !same && n < len(ours) {
			if same, err = isPrefix(ctx, r, ours[n]); err != nil {
				return err
			}
		}
		if !same {
			return fmt.Errorf("a producer has written to topic %q while it was incomplete: stop it, save its records (millrace consume), and delete the topic, whose older records are in %q",
				m.Topic, c.Name)
		}
	}
	return nil
}

// fill writes the copies into the new topics.
func (j *job) fill(ctx context.Context) error {
	for _, m := range j.pending(func(m *move) bool { return !m.isEmptyBacklog() }) {
		j.Progress("filling " + m.Topic)
		c, err := j.Log(ctx, j.copyOf(m))
		if err != nil {
			return err
		}
		if err := j.Write(ctx, m.Topic, m.Partitions, m.Settings, func(to topicadmin.Writer) ([]int64, error) {
			for n, r := range j.Readers(c, c.Starts, c.Ends) {
				if err := kafkaio.Each(ctx, r, func(r *plan.Raw) error { return to(int32(n), r) }); err != nil {
					return nil, err
				}
			}
			return m.Copy.Counts, nil
		}); err != nil {
			return err
		}
		m.Filled = true
		if err := j.saveNowAndThen(ctx); err != nil {
			return err
		}
	}
	for _, m := range j.Moves {
		m.Filled = true
	}
	return j.save(ctx)
}

// commitOffsets commits the offsets at which the new tasks start, with the tasks' event times as metadata.
func (j *job) commitOffsets(ctx context.Context) error {
	if err := j.step(ctx, "committing the offsets"); err != nil {
		return err
	}
	for _, m := range j.Moves {
		source := cmp.Or(m.Input, m.Topic)
		next := map[string][]int64{}
		if m.Role != Changelog && !m.isEmptyBacklog() {
			next[m.Topic] = m.Copy.Read
		}
		if m.Copy.Cut != nil {
			next[source] = m.Copy.Cut
		}
		for name, at := range next {
			var offsets kadm.Offsets
			times := j.timesOf(source)
			for n := range m.Partitions {
				offsets.Add(kadm.Offset{Topic: name, Partition: n, At: topicadmin.OffsetIn(at, int(n)), LeaderEpoch: -1, Metadata: times.inheritedBy(n).Metadata(source)})
			}
			if err := j.Commit(ctx, offsets); err != nil {
				return err
			}
		}
	}
	return nil
}

// publish restores the configs of the inputs, and writes the new layout.
func (j *job) publish(ctx context.Context) error {
	if err := j.step(ctx, "writing the layout"); err != nil {
		return err
	}
	now := *j.Layout
	now.Grown = maps.Collect(maps.All(now.Grown))
	for _, m := range j.Moves {
		if m.Copy.Cut != nil {
			now.Grown[m.Input] = m.Copy.Cut
		}
		if m.Role == Input {
			delete(now.Grown, m.Topic)
			if err := j.restoreConfigs(ctx, m); err != nil {
				return err
			}
		}
	}
	if j.Stateless {
		return nil
	}
	now.Merged = j.mergedTimes()
	now.Sources = map[string]layout.Source{}
	for name, s := range j.Layout.Sources {
		s.Partitions = j.After[name]
		now.Sources[name] = s
	}
	now.Rescaled = slices.DeleteFunc(j.inputs(), func(input string) bool { return now.Group(input) == nil })
	return layout.Save(ctx, j.Kafka, plan.LayoutTopic(j.app), &now)
}

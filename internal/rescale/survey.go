// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// survey starts a journal with the application's current topics and offsets.
func (j *job) survey(ctx context.Context) (err error) {
	j.journal = &journal{Version: layout.Version, App: j.app, Target: j.Partitions, Before: map[string]oldTopic{}}
	found, err := j.Kafka.Topics(ctx, layout.RestoreTopic(j.app))
	if err := cmp.Or(err, layout.CheckRestored(j.app, found)); err != nil {
		return err
	}
	if j.Layout, err = j.findLayout(ctx); err != nil {
		return err
	}
	j.Layout.Partitioner = cmp.Or(j.Partitioner, j.Layout.Partitioner, partitioning.Murmur2)
	inputs, names := map[string]int32{}, slices.Sorted(maps.Keys(j.Layout.Sources))
	for _, s := range j.Layout.Stores {
		names = append(names, s.Changelog)
	}
	var backlogs []string
	for _, input := range j.inputs() {
		inputs[input], backlogs = j.Target, append(backlogs, plan.BacklogTopic(j.app, input))
	}
	if j.After, err = topics.Counts(inputs, j.Layout.Internals, j.Layout.Groups); err != nil {
		return fmt.Errorf("the program fixes a number of partitions, so it would not start with %d: %w", j.Target, err)
	}
	logs, err := j.Logs(ctx, slices.Concat(names, backlogs)...)
	if err != nil {
		return err
	}
	for _, name := range names {
		if logs[name].Ends == nil {
			return fmt.Errorf("topic %q of application %s does not exist", name, j.app)
		}
	}
	for name, l := range logs {
		if j.Before[name], err = j.find(ctx, l, slices.Contains(backlogs, name)); err != nil {
			return err
		}
	}
	return nil
}

// inputs lists the source topics that are not internal.
func (j *journal) inputs() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(j.Layout.Sources)), func(name string) bool { return j.Layout.Sources[name].Internal })
}

// findLayout reads the layout, in which the application describes its topics and stores. An application without
// internal topics has written none, so findLayout derives its layout from the committed offsets.
func (j *job) findLayout(ctx context.Context) (l *layout.Layout, err error) {
	if err := j.Document(ctx, plan.LayoutTopic(j.app), &l); err != nil {
		return nil, err
	}
	if l != nil && l.Version != layout.Version {
		return nil, fmt.Errorf("application %s has a layout of version %d: use the millrace command of its release", j.app, l.Version)
	}
	if l != nil {
		return l, nil
	}
	all, err := j.Kafka.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	committed, err := j.Admin.FetchOffsets(ctx, j.app)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("committed offsets: %w", err)
	}
	if len(committed) == 0 {
		return nil, fmt.Errorf("nothing is known of application %s: no committed offsets, no topic %q", j.app, plan.LayoutTopic(j.app))
	}
	for name := range all {
		if (&plan.Plan{App: j.app}).Private(name) && strings.HasPrefix(name, j.app) {
			return nil, fmt.Errorf("application %s has not described itself in topic %q: start it once, built with this release", j.app, plan.LayoutTopic(j.app))
		}
	}
	if !j.RewriteInputs {
		return nil, fmt.Errorf("%s has no state to move: \"millrace topics add-partitions\" grows its inputs %v, also while it runs; "+
			"--rewrite-inputs sorts their records into any number of partitions, as an application needs it after a reset", j.app, slices.Sorted(maps.Keys(committed)))
	}
	l, j.Stateless = &layout.Layout{Sources: map[string]layout.Source{}}, true
	for input := range committed {
		l.Sources[input] = layout.Source{Sub: input, Partitions: all[input].Partitions, Place: layout.Place{Like: input}}
	}
	return l, nil
}

// find describes a topic, including the offsets at which the application would resume.
func (j *job) find(ctx context.Context, l topicadmin.Log, backlog bool) (oldTopic, error) {
	f := oldTopic{ID: l.ID, Partitions: l.Partitions(), Ends: l.Ends}
	source, ok := j.Layout.Sources[l.Name]
	if !ok && !backlog {
		return f, nil
	}
	parts := kafkaio.Partitions(l.Name, f.Partitions)
	committed, err := j.Kafka.Committed(ctx, parts)
	if err != nil {
		return f, err
	}
	for n, p := range parts {
		at, ok := committed[p]
		if !ok && p.Num < source.Partitions {
			if at.Offset, err = j.firstOffset(ctx, p, source.Reset, l.Ends[n]); err != nil {
				return f, err
			}
		}
		done := task.CursorOf(task.Origin{Position: task.Position{Offset: at.Offset}, Metadata: at.Metadata})
		if !source.Internal && done.IsAhead(at.Offset) {
			return f, fmt.Errorf("the application writes and reads topic %q, and was stopped while it had records of it waiting to be processed in order: "+
				"run it until it has caught up, stop it, and rescale then", l.Name)
		}
		f.Next, f.Metadata = append(f.Next, min(max(at.Offset, l.Starts[n]), l.Ends[n])), append(f.Metadata, at.Metadata)
	}
	return f, nil
}

// firstOffset returns where a source would start in a partition without a committed offset.
func (j *job) firstOffset(ctx context.Context, p kafkaio.Partition, reset plan.Reset, end int64) (int64, error) {
	switch {
	case j.Layout.Group(p.Topic) != nil || reset.From == plan.ResetNever:
		return 0, fmt.Errorf("the group has no offset of %s: start the application, so that it commits one, and stop it once all tasks run", p)
	case reset.From == plan.ResetStart:
		return 0, nil
	case reset.From == plan.ResetAgo:
		if since, err := j.Kafka.Since(ctx, p, time.Now().UnixMilli()-reset.AgoMs); err != nil || since.Offset >= 0 {
			return since.Offset, err
		}
	}
	return end, nil
}

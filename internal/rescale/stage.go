// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
)

// stage copies all topics except the backlogs (the inputs' unread records), which must wait for the new partitions. If
// the application has not changed meanwhile, stage then sets j.Switching: the rescale can't be canceled any more.
func (j *job) stage(ctx context.Context) error {
	if j.Switching {
		return nil
	}
	if err := j.copyAll(ctx, j.pending(func(m *move) bool { return m.Role != Backlog && m.Copy == nil })); err != nil {
		return err
	}
	j.Progress("checking that nothing has changed meanwhile")
	if err := j.Stopped(ctx); err != nil {
		return err
	}
	logs, err := j.Logs(ctx, slices.Collect(maps.Keys(j.Before))...)
	if err != nil {
		return err
	}
	for name, was := range j.Before {
		now, err := j.find(ctx, logs[name], was.Next != nil)
		switch {
		case err != nil:
			return err
		case now.ID != was.ID || !slices.Equal(now.Metadata, was.Metadata):
			return permanentf("topic %q or its committed offsets have changed since the rescale started", name)
		case j.rewrites(name) && !slices.Equal(now.Ends, was.Ends):
			return permanentf("topic %q was written to since the rescale started: stop its producers", name)
		}
	}
	j.Switching = true
	return j.save(ctx)
}

// pending lists the unfinished moves that satisfy condition.
func (j *journal) pending(condition func(*move) bool) []*move {
	return slices.DeleteFunc(slices.Clone(j.Moves), func(m *move) bool { return m.Filled || !condition(m) })
}

// copyAll copies the topics of moves, discarding any earlier copies.
func (j *job) copyAll(ctx context.Context, moves []*move) error {
	if len(moves) == 0 {
		return nil
	}
	var names []string
	var copies []kafkaio.NewTopic
	for _, m := range moves {
		m.Copy = nil
		names, copies = append(names, j.copyOf(m)), append(copies, m.retainingTopic(j.copyOf(m)))
	}
	j.Progress("creating topics for copies")
	if err := j.save(ctx); err != nil {
		return err
	}
	if err := j.Drop(ctx, names...); err != nil {
		return err
	}
	if err := j.Create(ctx, copies); err != nil {
		return err
	}
	for _, m := range moves {
		j.Progress("copying " + m.Topic)
		c := &copyResult{}
		if err := j.Write(ctx, j.copyOf(m), m.Partitions, m.Settings, func(w topicadmin.Writer) ([]int64, error) {
			err := j.distribute(ctx, m, c, w)
			return c.Counts, err
		}); err != nil {
			return err
		}
		m.Copy = c
		if err := j.saveNowAndThen(ctx); err != nil {
			return err
		}
	}
	return j.save(ctx)
}

// dryRun counts and checks the records that would be copied.
func (j *job) dryRun(ctx context.Context) error {
	for _, m := range j.Moves {
		j.Progress("reading " + cmp.Or(m.Input, m.Topic))
		m.Copy = &copyResult{}
		if err := j.distribute(ctx, m, m.Copy, func(int32, *plan.Raw) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// distribute writes the records of a topic to their new partitions, and records the result in c.
func (j *job) distribute(ctx context.Context, m *move, c *copyResult, to topicadmin.Writer) error {
	l, err := j.Log(ctx, m.Topic)
	if err != nil {
		return err
	}
	c.Of, c.Counts = l.Ends, make([]int64, m.Partitions)
	counting := func(n int32, r *plan.Raw) error {
		c.Counts[n]++
		return to(n, r)
	}
	if m.Role == Changelog {
		return j.distributeRows(ctx, l, counting)
	}
	next, route := j.Before[m.Topic].Next, j.router(cmp.Or(m.Input, m.Topic), counting)
	if m.Role == Repartition {
		return mergeRepartition(ctx, j.Readers(l, next, l.Ends), j.Before[m.Topic], route)
	}
	if m.Role == Input {
		if err := j.distributeProcessed(ctx, l, route); err != nil {
			return err
		}
		c.Read = slices.Clone(c.Counts)
	}
	if err := merge(ctx, j.Readers(l, next, l.Ends), route); err != nil || m.Role != Backlog || j.rewrites(m.Input) {
		return err
	}
	c.Cut, err = j.distributeUnread(ctx, m.Input, route)
	return err
}

// distributeRows moves the rows of a store.
func (j *job) distributeRows(ctx context.Context, l topicadmin.Log, to topicadmin.Writer) error {
	rows := newRowMover(j.journal, l.Name, to)
	for n, r := range j.Readers(l, l.Starts, l.Ends) {
		rows.begin(int32(n))
		if err := kafkaio.Each(ctx, r, rows.move); err != nil {
			return err
		}
		if err := rows.end(); err != nil {
			return err
		}
	}
	return rows.finish()
}

// distributeProcessed moves the records of an input that the application has already processed. If the input has gained
// partitions before, the records from before that change go first.
func (j *job) distributeProcessed(ctx context.Context, l topicadmin.Log, route router) error {
	next := j.Before[l.Name].Next
	grown := make([]int64, len(next))
	for n := range next {
		grown[n] = min(topicadmin.OffsetIn(j.Layout.Grown[l.Name], n), next[n])
	}
	if err := merge(ctx, j.Readers(l, l.Starts, grown), route); err != nil {
		return err
	}
	return merge(ctx, j.Readers(l, grown, next), route)
}

// distributeUnread moves the unread records of an input, unless all are already in the right partitions. It returns the
// offsets at which the input resumes.
func (j *job) distributeUnread(ctx context.Context, input string, route router) ([]int64, error) {
	l, err := j.Log(ctx, input)
	if err != nil {
		return nil, err
	}
	next := j.Before[input].Next
	if strays, err := j.hasStrays(ctx, l, j.Target); !strays {
		return next, err
	}
	return l.Ends, merge(ctx, j.Readers(l, next, l.Ends), route)
}

// hasStrays reports whether any unread record of an input is outside the partition of its key, out of count.
func (j *job) hasStrays(ctx context.Context, l topicadmin.Log, count int32) (bool, error) {
	hash := j.Layout.Hash(j.Layout.Sources[l.Name].Place)
	for n, r := range j.Readers(l, j.Before[l.Name].Next, l.Ends) {
		if stray, err := hash.Stray(ctx, r, kafkaio.Partition{Topic: l.Name, Num: int32(n)}, count); stray != "" || err != nil {
			return stray != "", err
		}
	}
	return false, nil
}

// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
)

// planMoves lists the topics that must be rewritten.
func (j *job) planMoves(ctx context.Context) error {
	for _, input := range j.inputs() {
		if err := j.planInput(ctx, input); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(j.Layout.Sources)) {
		if err := j.checkMergeable(ctx, name); err != nil {
			return err
		}
		if j.Layout.Sources[name].Internal && (j.changes(name) || j.changes(j.responseTopic(name))) {
			j.Moves = append(j.Moves, &move{Topic: name, Role: Repartition, Partitions: j.After[name]})
		}
	}
	for _, s := range j.Layout.Stores {
		if err := j.planStore(s); err != nil {
			return err
		}
	}
	for _, in := range j.Layout.Internals {
		if in.Partitions != 0 && in.Partitions != j.Target {
			j.note("topic %s keeps the %d partitions that the program asks for", in.Name, in.Partitions)
		}
	}
	all, err := j.SettingsOf(ctx, slices.Sorted(maps.Keys(j.Before)))
	for _, m := range j.Moves {
		m.Settings = all[cmp.Or(m.Input, m.Topic)]
	}
	return err
}

func (j *journal) note(format string, args ...any) {
	j.Notes = append(j.Notes, fmt.Sprintf(format, args...))
}

// changes reports whether a source's new partition count differs from the count that the application last ran with.
func (j *journal) changes(source string) bool {
	return j.Layout.Sources[source].Partitions != j.After[source]
}

// merges reports whether a new partition of a source gets keys from several old ones.
func (j *journal) merges(source string) bool {
	return j.After[source]%j.Layout.Sources[source].Partitions != 0
}

// responseTopic returns the response topic of the foreign-key join whose subscription topic is topic, or "" if there is
// none.
func (j *journal) responseTopic(topic string) string {
	for _, s := range j.Layout.Stores {
		if f := s.Rows.Foreign; f != nil && f.Subscriptions == topic {
			return f.Answers
		}
	}
	return ""
}

func (j *job) planInput(ctx context.Context, input string) error {
	backlog := &move{Topic: plan.BacklogTopic(j.app, input), Role: Backlog, Input: input, Partitions: j.Target}
	if err := topicdef.CheckName(backlog.Topic); err != nil {
		return fmt.Errorf("the topic for unread records of %q: %w", input, err)
	}
	switch have := j.Before[input].Partitions; {
	case have > j.Target && !j.RewriteInputs:
		return fmt.Errorf("input %q has %d partitions, and Kafka can't remove partitions: stop its producers, and pass --rewrite-inputs to delete it and write it again with %d",
			input, have, j.Target)
	case j.RewriteInputs && (j.Stateless || have != j.Target || j.changes(input) || j.Layout.Grown[input] != nil):
		j.Moves = append(j.Moves, &move{Topic: input, Role: Input, Partitions: j.Target})
		j.note("topic %s is recreated with the same records at other offsets: restart its producers", input)
	case j.changes(input):
		j.note("producers of %s must hash keys by %s over %d partitions before the application starts: restart those that were idle", input, j.Layout.Partitioner, j.Target)
	default:
		l, err := j.Log(ctx, input)
		if err != nil {
			return err
		}
		if strays, err := j.hasStrays(ctx, l, j.Target); !strays {
			return err
		}
	}
	j.Moves = append(j.Moves, backlog)
	return nil
}

// rewrites reports whether an input is deleted and rewritten.
func (j *journal) rewrites(input string) bool {
	return slices.ContainsFunc(j.Moves, func(m *move) bool { return m.Topic == input })
}

func (j *job) planStore(s layout.Store) error {
	responsesMove := s.Rows.Foreign != nil && j.changes(s.Rows.Foreign.Answers)
	offsetsChange := slices.ContainsFunc(j.Layout.Group(s.Place.Like), j.rewrites) // a rewritten input gets new offsets, and the store's rows contain old ones
	if !j.changes(s.Place.Like) && !responsesMove && !offsetsChange && j.Before[s.Changelog].Partitions == j.After[s.Changelog] {
		return nil
	}
	from, to := j.Layout.Sources[s.Place.Like].Partitions, j.After[s.Place.Like]
	if _, ok := formats[s.Rows.Format]; !ok {
		return fmt.Errorf("store %q has rows of the format %q: use the millrace command of the program's release", s.Name, s.Rows.Format)
	}
	if s.Rows.OwnKeys && from == 1 && to > 1 && !j.KeyedByRecord {
		return fmt.Errorf("the program chooses the keys of store %q, and one partition does not show whether they are those of its records: if they are, pass --keyed-by-record", s.Name)
	}
	if j.Layout.OwnTime == nil && j.merges(s.Place.Like) && formats[s.Rows.Format].timeAt > 0 {
		return fmt.Errorf("the release that application %s last ran with would reopen closed windows of store %q: "+
			"start it once, built with this release, or choose a multiple of %d partitions", j.app, s.Name, from)
	}
	j.Moves = append(j.Moves, &move{Topic: s.Changelog, Role: Changelog, Partitions: j.After[s.Changelog]})
	return nil
}

// checkPreconditions detects, while the rescale can still be canceled, the problems that would stop it later or would
// harm other consumers.
func (j *job) checkPreconditions(ctx context.Context) error {
	if err := j.Drop(ctx, plan.RescaleTopic(j.app)+".none"); err != nil {
		return fmt.Errorf("a rescale must be able to delete topics: %w", err)
	}
	growing := slices.DeleteFunc(j.inputs(), func(input string) bool { return j.rewrites(input) || j.Before[input].Partitions == j.Target })
	if err := j.Grow(ctx, j.Target, growing, true); err != nil {
		return err
	}
	groups, err := watchdog.AskAll(ctx, func() (kadm.ListedGroups, error) { return j.Admin.ListGroups(ctx) })
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	delete(groups, j.app)
	others := j.Admin.FetchManyOffsets(ctx, groups.Groups()...)
	for _, group := range groups.Groups() {
		for _, input := range j.inputs() {
			switch {
			case len(others[group].Fetched[input]) == 0:
			case j.rewrites(input):
				return fmt.Errorf("group %q reads topic %q too, and would lose its position there: if that is acceptable, delete its offsets first (millrace offsets delete)", group, input)
			case slices.Contains(growing, input):
				j.note("group %q reads %s too: if it is an application with state, it needs the same rescale", group, input)
			}
		}
	}
	return nil
}

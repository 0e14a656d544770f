// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// A topicSetup creates and checks the application's topics. It also maintains the layout: a description of the
// application's topics and stores that is saved in the cluster, for later versions and for tools. The goroutine of
// App.control owns the fields until the instance has joined the group, and the watcher after that.
type topicSetup struct {
	*env
	layout *layout.Layout // as stored in the cluster; nil if there is none
	// layoutUnread is the error from reading the layout. If it is set, the stored layout must not be overwritten.
	layoutUnread error
	merged       layout.Merges                         // from the layout; constant once tasks start
	fields       map[string][]plan.EncodingDescription // the fields of the stored types: see checkFields
}

// run creates and checks the application's topics, and publishes them in env.topics.
func (su *topicSetup) run(ctx context.Context) error {
	if su.cfg.Provide != nil {
		if err := su.cfg.Provide(ctx, su.cluster); err != nil {
			return err
		}
	}
	all, was, err := su.checkRescale(ctx)
	if err != nil {
		return err
	}
	s, err := topics.SetUp(ctx, su.cluster, su.plan, su.cfg.Replication)
	if err != nil {
		return err
	}
	if err := topics.AwaitOutputs(ctx, su.cluster, su.plan, su.cfg.Policies, su.log); err != nil {
		return err
	}
	su.logFindings(s.Findings)
	warnRetractions(su.log, su.plan, su.cfg.Guarantee)
	su.logLeftovers(all, s.Matches)
	known := topics.NewSet(su.plan, s, nil)
	known.Limits = topics.LimitsOf(ctx, su.cluster, su.plan, su.cfg.Policies, su.log)
	if err := topics.Fatal(known.Limits.HiddenOutputs()); err != nil && !su.cfg.WriteExpiredResults {
		return err
	}
	known.AddBacklogs(su.plan.App, all)
	if err := su.keepPartitioning(ctx, known); err != nil {
		return err
	}
	su.topics.Store(known)
	if su.layout = was; was != nil {
		su.merged = was.Merged
	}
	return su.publishLayout(ctx, len(su.fields) > 0)
}

// keepPartitioning handles stores whose windowed keys an earlier version partitioned differently than the plan would.
// It keeps sending such keys to the partitions that hold their rows, and fails if a join would then miss matches.
func (su *topicSetup) keepPartitioning(ctx context.Context, known *topics.Set) error {
	for _, other := range su.plan.OtherPlacings() {
		stores, err := layout.Placed(ctx, su.cluster, su.plan, other, known.Topics)
		if err != nil {
			return err
		}
		if len(stores) == 0 {
			continue
		}
		if other.Misses {
			return fmt.Errorf("a join by windowed keys would miss rows: stores %q were filled by the hash of key and window, and the other side is partitioned by the key alone. "+
				"Give these stores and the repartition topics %q new names, or reset the application", stores, slices.Sorted(maps.Keys(other.Suffixes)))
		}
		known.Keep(other)
	}
	return nil
}

// logFindings logs the problems found with the topics.
func (su *topicSetup) logFindings(findings []topics.Finding) {
	for _, f := range findings {
		if f.Pattern {
			su.log.Info("a pattern "+f.Problem, "pattern", f.Topic)
			continue
		}
		su.log.Warn("a topic has a problem", "topic", f.Topic, "problem", f.Problem)
	}
}

// logLeftovers logs the topics that look internal to this application but that its topology does not use.
func (su *topicSetup) logLeftovers(all map[string]kafkaio.Topic, m plan.Matches) {
	if left := topics.Leftovers(all, su.plan, m); len(left) > 0 {
		su.log.Info("topics look like internal topics of this application but are not in its topology: they may belong to removed or renamed operators, or to another application", "topics", left)
	}
}

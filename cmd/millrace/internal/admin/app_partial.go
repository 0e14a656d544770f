// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// A gap is the part of an input partition that the application will not read after the reset: all records before an
// offset.
type gap struct {
	topicPartition
	before  int64
	deleted bool // the log no longer has the records
}

func (g gap) String() string {
	text := fmt.Sprintf("the records of %s:%d before offset %d", g.Topic, g.Partition, g.before)
	if g.deleted {
		text += ", which the topic no longer has"
	}
	return text
}

// A partialStore is a store that the reset deletes, and whose input has a gap.
type partialStore struct {
	layout.Store
	gap gap
}

func (p partialStore) String() string { return fmt.Sprintf("store %q would lack %s", p.Name, p.gap) }

// rejectPartial returns the error for a reset after which partial results could overwrite complete ones.
func rejectPartial(cause any, remedy string) error {
	return fmt.Errorf("%v, so partial results could overwrite complete ones; nothing was changed. %s, or accept that with --allow-partial-results", cause, remedy)
}

// checkGaps checks a reset to given offsets. It fails if windows would be rebuilt from part of their input, or if any
// store would be and the user has asked for a time. It lists the other partial stores in the report.
func (r *reset) checkGaps(ctx context.Context, adm *kadm.Client, c kafkaio.Cluster, report *appReport, l *layout.Layout, committed kadm.OffsetResponses) error {
	if len(report.Deleted) == 0 {
		return nil
	}
	gaps, err := r.gaps(ctx, adm, c, report.Offsets, committed)
	if err != nil {
		return err
	}
	for _, p := range partialStores(l, report.Deleted, gaps) {
		switch isWindows := slices.ContainsFunc(l.Windows(), func(s layout.Store) bool { return s.Name == p.Name }); {
		case r.allowPartial:
		case !r.to.at.IsZero():
			return rejectPartial(p, "Leave out --input-topics and --internal-topics")
		case isWindows:
			return rejectPartial(p, "Reprocess from a time with --to-datetime")
		}
		report.Partial = append(report.Partial, p.Name)
	}
	return nil
}

// partialStores returns the stores whose changelogs are among the deleted topics, and whose input has one of the gaps.
func partialStores(l *layout.Layout, deleted []string, gaps []gap) (partial []partialStore) {
	for _, store := range l.Stores {
		upstream := l.Upstream(store.Changelog)
		i := slices.IndexFunc(gaps, func(g gap) bool { return slices.Contains(upstream, g.Topic) })
		if i >= 0 && slices.Contains(deleted, store.Changelog) {
			partial = append(partial, partialStore{store, gaps[i]})
		}
	}
	return partial
}

// gaps lists the gaps of all inputs, including those whose offsets the reset leaves unchanged. Compaction leaves no gap.
func (r *reset) gaps(ctx context.Context, adm *kadm.Client, c kafkaio.Cluster, moves []move, committed kadm.OffsetResponses) ([]gap, error) {
	next, topics := map[topicPartition]int64{}, map[string]bool{}
	committed.Each(func(o kadm.OffsetResponse) {
		if !isInternal(r.app, o.Topic) {
			next[topicPartition{Topic: o.Topic, Partition: o.Partition}], topics[o.Topic] = o.At, true
		}
	})
	for _, m := range moves {
		next[m.topicPartition], topics[m.Topic] = m.To, true
	}
	inputs := slices.Collect(maps.Keys(next))
	groups.Sort(inputs)
	starts, _, err := groups.Ranges(ctx, adm, inputs)
	if err != nil {
		return nil, err
	}
	configs, err := c.TopicConfigs(ctx, slices.Collect(maps.Keys(topics)), []string{"cleanup.policy"})
	if err != nil {
		return nil, err
	}
	var gaps []gap
	for _, tp := range inputs {
		switch start := groups.OffsetOf(starts, tp); {
		case start < 0:
		case next[tp] > start:
			gaps = append(gaps, gap{tp, next[tp], false})
		case start > 0 && configs[tp.Topic]["cleanup.policy"] != "compact":
			gaps = append(gaps, gap{tp, start, true})
		}
	}
	return gaps, nil
}

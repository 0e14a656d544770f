// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafka/admin/groups"
	"github.com/millrace/millrace/internal/rescale"
)

// checkWindows fails if the reset would delete a window store and also skip some of that store's input. The store would
// then be rebuilt with incomplete windows.
func (r *reset) checkWindows(ctx context.Context, adm *kadm.Client, report *appReport, committed kadm.OffsetResponses) error {
	if r.allowPartial || len(report.Deleted) == 0 {
		return nil
	}
	skipping, err := r.skippingInputs(ctx, adm, report.Offsets, committed)
	if err != nil || len(skipping) == 0 {
		return err
	}
	l, err := rescale.ReadLayout(ctx, r.conn)
	if err != nil {
		return fmt.Errorf("look for windows: %w; --allow-partial-windows resets without this check", err)
	}
	for _, store := range l.Windows() {
		if !slices.Contains(report.Deleted, store.Changelog) {
			continue
		}
		upstream := l.Upstream(store.Changelog)
		if i := slices.IndexFunc(skipping, func(m move) bool { return slices.Contains(upstream, m.Topic) }); i >= 0 {
			m := skipping[i]
			return fmt.Errorf("the reset would delete the windows of store %q and skip the records of %s:%d before offset %d, "+
				"so partial windows would overwrite complete results; nothing was changed. Reset all inputs to the earliest, "+
				"or run the program under a new application id with other output topics, or accept that with --allow-partial-windows",
				store.Name, m.Topic, m.Partition, m.To)
		}
	}
	return nil
}

// skippingInputs lists the input partitions that the application would not read from their start after the reset. This
// includes partitions whose offsets the reset leaves unchanged.
func (r *reset) skippingInputs(ctx context.Context, adm *kadm.Client, moves []move, committed kadm.OffsetResponses) ([]move, error) {
	next := map[topicPartition]int64{}
	committed.Each(func(o kadm.OffsetResponse) {
		if !isInternal(r.app, o.Topic) {
			next[topicPartition{Topic: o.Topic, Partition: o.Partition}] = o.At
		}
	})
	for _, m := range moves {
		next[m.topicPartition] = m.To
	}
	inputs := slices.Collect(maps.Keys(next))
	groups.Sort(inputs)
	starts, _, err := groups.Ranges(ctx, adm, inputs)
	if err != nil {
		return nil, err
	}
	var skipping []move
	for _, tp := range inputs {
		if start := groups.OffsetOf(starts, tp); start >= 0 && next[tp] > start {
			skipping = append(skipping, move{topicPartition: tp, To: next[tp]})
		}
	}
	return skipping, nil
}

// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
)

// These checks find changes to the fields of a store's types, which the store's format does not reveal. The earlier
// fields come from the layout: a description of the application that is saved in the cluster.

// checkFields compares the fields of the stored types with those in the layout, and sets su.fields for the next layout.
// An old encoding stays in the layout as long as its changelog exists. The changelog may still have rows in that
// encoding, even if later versions of the program had another encoding or lacked the store.
func (su *topicSetup) checkFields(ctx context.Context, was *layout.Layout, topics map[string]kafkaio.Topic) error {
	if was == nil && su.layoutUnread == nil && su.cfg.Rescalable && su.cfg.OnStoreChange != RebuildStore {
		if err := su.checkLostLayout(ctx, topics); err != nil {
			return err
		}
	}
	su.fields = map[string][]plan.EncodingDescription{}
	if was != nil {
		for topic, encodings := range was.Fields {
			if _, ok := topics[topic]; ok {
				su.fields[topic] = encodings
			}
		}
	}
	var errs []error
	for _, s := range su.plan.StoreFields() {
		earlier := slices.Clone(su.fields[s.Changelog])
		switch lost := plan.CompareFields(earlier, s.Encodings, s.Keys).Lost; {
		case len(lost) > 0 && su.cfg.OnStoreChange == RebuildStore:
			su.log.Info("a store continues with changed fields", "store", s.Store, "changes", lost)
			earlier = nil
		case len(lost) > 0:
			errs = append(errs, &StoreChangedError{App: su.plan.App, Store: s.Store, Changelog: s.Changelog, Fields: lost})
		}
		earlier = slices.DeleteFunc(earlier, func(old plan.EncodingDescription) bool {
			return slices.ContainsFunc(s.Encodings, func(now plan.EncodingDescription) bool { return now.Name == old.Name })
		})
		su.fields[s.Changelog] = append(earlier, s.Encodings...)
	}
	errs = append(errs, su.checkUnreadFields(ctx, topics))
	if su.layoutUnread != nil && len(su.fields) > 0 {
		return fmt.Errorf("the fields of the stored types cannot be checked: read topic %s: %w", plan.LayoutTopic(su.plan.App), su.layoutUnread)
	}
	return errors.Join(errs...)
}

// checkUnreadFields rejects a change of the types in a repartition topic while it has unread records.
func (su *topicSetup) checkUnreadFields(ctx context.Context, topics map[string]kafkaio.Topic) error {
	all := su.plan.RepartitionFields()
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		if lost := plan.LostInRecords(su.fields[topic], all[topic]); len(lost) > 0 && su.cfg.OnStoreChange != RebuildStore {
			unread, err := su.hasUnread(ctx, topic, topics[topic])
			if err != nil {
				return err
			}
			if unread {
				return fmt.Errorf("repartition topic %q has unread records that would lose data: %s. Let the old version finish them while nothing "+
					"is written to its inputs; or keep the old type as it was, under another name, and convert it with serde.Upgrade; "+
					"or, if the lost data is not needed, start once with OnStoreChange = RebuildStore", topic, strings.Join(lost, "; "))
			}
		}
		if su.fields[topic] = all[topic]; len(all[topic]) == 0 {
			delete(su.fields, topic)
		}
	}
	return nil
}

// hasUnread reports whether a topic has records after the committed offsets. Comparing offsets alone would count
// transaction markers.
func (su *topicSetup) hasUnread(ctx context.Context, name string, topic kafkaio.Topic) (bool, error) {
	parts := make([]kafkaio.Partition, topic.Partitions)
	for i := range parts {
		parts[i] = kafkaio.Partition{Topic: name, Num: int32(i)}
	}
	ends, err := su.cluster.Settled(ctx, parts, nil)
	if err != nil {
		return false, err
	}
	committed, err := su.cluster.Committed(ctx, parts)
	if err != nil {
		return false, err
	}
	ranges, err := su.cluster.Ranges(ctx, parts)
	if err != nil {
		return false, err
	}
	for _, p := range parts {
		rest := kafkaio.Range{Start: max(ranges[p].Start, committed[p].Offset), End: ends[p].Offset}
		if rest.Start >= rest.End {
			continue
		}
		if last, err := kafkaio.Last(ctx, su.cluster, p, topic.ID, rest); err != nil || last != nil {
			return last != nil, err
		}
	}
	return false, nil
}

// zonedTime matches a time in JSON that is not in UTC.
var zonedTime = regexp.MustCompile(`"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?[+-]\d\d:\d\d"`)

// checkKeyZones rejects a store with rows that lookups would miss: its JSON keys were written with time zones, and the
// program writes them in UTC. The check reads the whole changelog, but only once, because the new format is committed
// afterwards.
func (fc *formatChecker) checkKeyZones(t *assignedTask, st *taskstore.Store, was task.Form, log kafkaio.Range) error {
	is := storeformat.Of(st.Core.Kind(), st.Core.Serdes())
	if fc.cfg.OnStoreChange == RebuildStore || !storeformat.HasKeysInUTC(is) {
		return nil
	}
	if old, _ := storeformat.Find(was.Hash, is); storeformat.HasKeysInUTC(old) {
		return nil
	}
	zoned := map[string]bool{}
	err := kafkaio.Each(t.ctx, fc.cluster.Read(st.Partition(), st.Header.ChangelogID, log.Start, log.End), func(r *plan.Raw) error {
		if r.Value == nil {
			delete(zoned, string(r.Key))
		} else if zonedTime.Match(r.Key) {
			zoned[string(r.Key)] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	for key := range zoned {
		return &StoreChangedError{App: fc.plan.App, Store: st.Name(), Changelog: st.Partition().Topic, Task: t.id, Is: is, ZonedKey: key}
	}
	return nil
}

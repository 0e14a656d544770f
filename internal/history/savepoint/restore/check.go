// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
)

// survey reads the cluster's topics and the layout of the abandoned version.
func (j *job) survey(ctx context.Context) error {
	id, err := j.Kafka.ID(ctx)
	if err != nil {
		return err
	}
	if id != j.saved.Cluster {
		return fmt.Errorf("the savepoint is from cluster %q, and its offsets mean nothing in cluster %q: check --brokers", j.saved.Cluster, id)
	}
	if j.all, err = j.Kafka.AllTopics(ctx); err != nil {
		return err
	}
	if err := savepoint.CheckRescaled(j.App(), j.all); err != nil {
		return err
	}
	if err := layout.Load(ctx, j.Kafka, plan.LayoutTopic(j.App()), j.all, &j.current); !errors.Is(err, layout.ErrDamaged) {
		return err
	}
	return nil // the savepoint replaces a damaged layout
}

// checkInputs fails unless each input still has the records that follow the savepoint.
func (j *job) checkInputs(ctx context.Context) error {
	for _, t := range j.saved.Topics {
		switch now, ok := j.all[t.Name]; {
		case t.Role != savepoint.Input && t.Role != savepoint.ReadBack:
		case !ok:
			return fmt.Errorf("input topic %q does not exist any more", t.Name)
		case int(now.Partitions) != len(t.Partitions):
			return fmt.Errorf("input topic %q has %d partitions, and had %d at the savepoint: its keys no longer meet their rows", t.Name, now.Partitions, len(t.Partitions))
		case now.ID != t.ID:
			return recreated(t)
		default:
			if err := j.checkOffsets(ctx, t); err != nil {
				return err
			}
		}
	}
	return nil
}

func recreated(t *savepoint.Topic) error {
	return fmt.Errorf("input topic %q was deleted and created again since the savepoint, whose offsets mean nothing in it", t.Name)
}

// checkOffsets checks the savepoint's offsets of an input, and reports how far they are behind the committed ones.
func (j *job) checkOffsets(ctx context.Context, t *savepoint.Topic) error {
	ranges, err := j.Kafka.Ranges(ctx, t.Parts())
	if err != nil {
		return err
	}
	ends, err := j.Kafka.HighWatermarks(ctx, t.Parts())
	if err != nil {
		return err
	}
	committed, err := j.Kafka.LastCommitted(ctx, t.Parts())
	if err != nil {
		return err
	}
	for n, id := range t.Parts() {
		p := &t.Partitions[n]
		if p.Committed == nil && t.Role == savepoint.Input && ranges[id].Start > p.Start {
			return deleted(id, p.Start, ranges[id].Start)
		}
		if p.Committed == nil {
			continue
		}
		at := p.Committed.Offset
		if at > ends[id] {
			return fmt.Errorf("%s ends at offset %d, before the savepoint's offset %d: the cluster has lost records", id, ends[id], at)
		}
		if err := j.checkWitness(ctx, t, id); err != nil {
			return err
		}
		if t.Role == savepoint.ReadBack { // the savepoint has its unread records
			continue
		}
		if at < ranges[id].Start {
			return deleted(id, at, ranges[id].Start)
		}
		j.report.Inputs = append(j.report.Inputs, Range{t.Name, id.Num, at, max(at, committed[id].Offset)})
	}
	return nil
}

func deleted(p kafkaio.Partition, from, to int64) error {
	return fmt.Errorf("offsets %d to %d of %s were deleted since the savepoint, by retention or by hand, so they cannot be processed again: choose a later savepoint",
		from, to-1, p)
}

// checkWitness detects a recreated input on a cluster without topic ids.
func (j *job) checkWitness(ctx context.Context, t *savepoint.Topic, id kafkaio.Partition) error {
	witness := t.Partitions[id.Num].Witness
	if witness.IsZero() {
		return nil
	}
	found, err := j.Kafka.Find(ctx, id, witness.Offset)
	if err == nil && found.Refutes(witness) {
		return recreated(t)
	}
	return err
}

// findAdded finds the internal topics that the savepoint lacks, such as the changelog of a store that the abandoned
// version has added. The topics of "shop-eu" are named like those of "shop", so a topic that the abandoned version does
// not use is only deleted if it is newer than the savepoint and no other application can own it.
func (j *job) findAdded(ctx context.Context) error {
	app := j.App()
	groups, err := watchdog.AskAll(ctx, func() (kadm.ListedGroups, error) { return j.Admin.ListGroups(ctx) })
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	others := groups.Groups()
	for name := range j.all {
		if other, ok := strings.CutSuffix(name, plan.LayoutTopic("")); ok {
			others = append(others, other)
		}
	}
	others = slices.DeleteFunc(others, func(other string) bool { return !strings.HasPrefix(other, app+"-") })
	for _, name := range slices.Sorted(maps.Keys(j.all)) {
		if !savepoint.IsInternal(app, name) || j.saved.Topic(name) != nil || name == plan.LayoutTopic(app) || name == layout.RestoreTopic(app) {
			continue
		}
		used := name == ending.Topic(app) || slices.ContainsFunc(j.current.Internals, func(in plan.Internal) bool { return in.Name == name })
		foreign := slices.ContainsFunc(others, func(other string) bool { return savepoint.IsInternal(other, name) })
		if used || !foreign && !j.saved.Existed(name) {
			j.report.Deleted = append(j.report.Deleted, name)
		}
	}
	return nil
}

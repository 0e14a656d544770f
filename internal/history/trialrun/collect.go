// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/history/trialrun/rowdiff"
	"github.com/millrace/millrace/internal/plan"
)

// anyPartition is the partition of a record of the new version that the deployed version may have written to any.
const anyPartition = -1

// begin starts the comparison of a result with the deployed version's records. Each result has its own number.
func (r *run) begin(ctx context.Context, res *result, number int) (err error) {
	if res.Skipped != "" {
		return nil
	}
	if res.heldBack, err = r.holdsBack(ctx, res); err != nil {
		return err
	}
	if res.join = rowdiff.New(r.rows, uint32(number), r.rules(res)); res.Skipped != "" {
		return nil
	}
	for _, p := range r.cut.partitions(res.topic) {
		if err := r.readDeployedPartition(ctx, res, p); err != nil {
			return err
		}
	}
	return res.join.Flush()
}

func (r *run) readDeployedPartition(ctx context.Context, res *result, p kafkaio.Partition) error {
	have, deleted := r.cut.ranges[p], newDisorder()
	shared := int64(0) // the records before this offset are older than the savepoint, and so belong to both versions
	if saved := r.savedPartition(p); saved != nil && !res.Store {
		shared = saved.End
	}
	from := have.Start
	if !res.ByKey {
		from = max(from, shared)
	}
	err := r.read(ctx, p, from, have.End, func(record *plan.Raw) error {
		if deleted.add(record.Timestamp); record.Offset >= shared {
			return res.add(rowdiff.Deployed, p.Num, record)
		}
		return errors.Join(res.add(rowdiff.Deployed, p.Num, record), res.add(rowdiff.Settled, p.Num, record))
	})
	if !res.Store && r.cut.truncated(p) && have.Start > shared {
		expired, which := expiredUntil(r.cut.configs[res.topic], time.Now()), "old rows"
		if res.deletedUntil[p.Num] = max(expired, deleted.bound()); expired == never {
			which = "rows"
		}
		r.note("topic %s has lost its oldest records: %s that only the new version has are not compared", res.topic, which)
	}
	return err
}

func (res *result) add(origin rowdiff.Origin, partition int32, record *plan.Raw) error {
	row := rowdiff.Record{Key: record.Key, Value: record.Value, Timestamp: record.Timestamp, Partition: partition}
	if res.untimed {
		row.Timestamp = 0
	}
	if !res.windows.observe(row) {
		return nil
	}
	return res.join.Add(origin, row)
}

// readTried adds the records that the new version has written since the last call.
func (r *run) readTried(ctx context.Context, origin rowdiff.Origin) error {
	topics, err := r.private.AllTopics(ctx)
	if err != nil {
		return err
	}
	if err := r.addChosen(ctx, topics); err != nil {
		return err
	}
	for _, res := range r.results {
		if res.Skipped != "" || origin == rowdiff.Finishing && !res.waitsForTime() {
			continue
		}
		if err := r.readTriedTopic(ctx, res, topics[res.topic], r.originFor(res, origin)); err != nil {
			return fmt.Errorf("read the new version's %s: %w", res.topic, err)
		}
	}
	return nil
}

func (r *run) readTriedTopic(ctx context.Context, res *result, topic kafkaio.Topic, origin rowdiff.Origin) error {
	parts := kafkaio.Partitions(res.topic, topic.Partitions)
	ends, err := r.private.Settled(ctx, parts, nil)
	if err != nil {
		return err
	}
	ranges, err := r.private.Ranges(ctx, parts)
	if err != nil {
		return err
	}
	for _, p := range parts {
		err := kafkaio.Each(ctx, r.private.Read(p, topic.ID, max(res.tried[p.Num], ranges[p].Start), ends[p].Offset), func(record *plan.Raw) error {
			if !res.Store && (record.Key == nil || topic.Partitions != r.cut.topics[res.topic].Partitions) {
				return res.add(origin, anyPartition, record)
			}
			return res.add(origin, p.Num, record)
		})
		if res.tried[p.Num] = ends[p].Offset; err != nil {
			return err
		}
	}
	return res.join.Flush()
}

// addChosen adds a result for each private topic that a sink has created by choosing it.
func (r *run) addChosen(ctx context.Context, topics map[string]kafkaio.Topic) error {
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if !r.chooses() || r.plan.Private(name) || slices.ContainsFunc(r.inputs, func(in *input) bool { return in.topic == name }) ||
			slices.ContainsFunc(r.results, func(res *result) bool { return res.topic == name }) {
			continue
		}
		res := r.topicResult(name, r.sinksOf(""))
		if err := r.begin(ctx, res, len(r.results)); err != nil {
			return err
		}
		r.results = append(r.results, res)
	}
	return nil
}

// readRest adds the records that the deployed version has written since the cut. They include the results that were due
// at the cut.
func (r *run) readRest(ctx context.Context) error {
	for _, res := range r.results {
		if !res.waitsForTime() {
			continue
		}
		ranges, err := r.Deployed.Ranges(ctx, r.cut.partitions(res.topic))
		if err != nil {
			return err
		}
		for p, now := range ranges {
			err := r.read(ctx, p, max(r.cut.ranges[p].End, now.Start), now.End, func(record *plan.Raw) error {
				return res.add(rowdiff.DeployedLater, p.Num, record)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

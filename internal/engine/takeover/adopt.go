// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"context"
	"fmt"
	"maps"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// adopt makes all changes of a take-over.
func (s *survey) adopt(ctx context.Context, h *kafkaio.Holder) error {
	if err := topics.AwaitOutputs(ctx, s.Cluster, s.Plan, s.Policies, s.Log); err != nil {
		return err
	}
	if err := topics.Adopt(ctx, s.Cluster, s.Plan, s.topics); err != nil {
		return fmt.Errorf("the retention that Java gave the changelogs of windows can delete open windows of old records: set retention.ms=-1 and cleanup.policy=compact,delete, after cleanup.policy=compact if the cluster demands that: %w", err)
	}
	made, err := topics.SetUp(ctx, s.Cluster, s.Plan, s.Replication)
	if err != nil {
		return err
	}
	maps.Copy(s.topics, made.Found)
	topics.LimitsOf(ctx, s.Cluster, s.Plan, plan.Policies{}, s.Log) // which tells the link
	for _, st := range s.stores {
		if !st.copied {
			continue
		}
		s.Log.Info("Kafka Streams has no changelog of a table: it is copied from the table's topic", "store", st.Name, "topic", st.Java.Source, "records", st.records())
		err := s.eachPartition(ctx, st.Java.Source, func(ctx context.Context, p kafkaio.Partition, have kafkaio.Range) error {
			return s.copyRows(ctx, h, p, have, kafkaio.NewDest(st.changelog, p.Num))
		})
		if err != nil {
			return fmt.Errorf("fill the changelog of store %q: %w", st.Name, err)
		}
	}
	return s.commit(ctx, h, made.Matches)
}

// copied marks the records of a copy, so that half a copy is not taken for a changelog of Java's.
var copied = []plan.Header{{Key: "millrace.copied"}}

// copyRows appends the records of p that Java has read to a changelog.
func (s *survey) copyRows(ctx context.Context, h *kafkaio.Holder, p kafkaio.Partition, have kafkaio.Range, to *kafkaio.Dest) error {
	lane := s.Cluster.Producer()
	defer lane.Close()
	defer context.AfterFunc(ctx, lane.Close)()
	return s.read(ctx, p, have.Start, min(have.End, s.offsets[p].Offset), func(recs []plan.Raw) error {
		if err := h.Confirm(ctx); err != nil { // after a pause of this process, another one may have written newer rows
			return err
		}
		for _, r := range recs {
			if r.Key == nil {
				continue
			}
			if err := lane.Append(to, r.Key, r.Value, r.Timestamp, copied); err != nil {
				return err
			}
		}
		return kafkaio.Acknowledged(ctx, lane)
	})
}

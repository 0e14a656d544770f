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

// adopt makes all changes of a takeover from Kafka Streams ("Java" below). It creates and configures topics, fills the
// changelogs that Java did not have, and commits the offsets.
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
	topics.LimitsOf(ctx, s.Cluster, s.Plan, plan.Policies{}, s.Log) // sets the batch size limits in s.Cluster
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

// copied is the header of the records that copyRows writes. It keeps a partial copy from being mistaken for a changelog
// that Java wrote.
var copied = []plan.Header{{Key: "millrace.copied"}}

// copyRows copies records from p, a partition of a table's source topic, to the table's changelog. It stops at Java's
// committed offset.
func (s *survey) copyRows(ctx context.Context, h *kafkaio.Holder, p kafkaio.Partition, have kafkaio.Range, to *kafkaio.Dest) error {
	producer := s.Cluster.Producer()
	defer producer.Close()
	defer context.AfterFunc(ctx, producer.Close)()
	return s.read(ctx, p, have.Start, min(have.End, s.offsets[p].Offset), func(recs []plan.Raw) error {
		// Confirm that this process still holds the group. If it was suspended, another one may have written newer
		// rows.
		if err := h.Confirm(ctx); err != nil {
			return err
		}
		for _, r := range recs {
			if r.Key == nil {
				continue
			}
			if err := producer.Append(to, r.Key, r.Value, r.Timestamp, copied); err != nil {
				return err
			}
		}
		return kafkaio.Acknowledged(ctx, producer)
	})
}

// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// partitions lists the partitions of a topic, or none if it does not exist.
func (s *survey) partitions(topic string) []kafkaio.Partition {
	return kafkaio.Partitions(topic, s.topics[topic].Partitions)
}

// eachPartition calls fn for the partitions of a topic, several at a time, until a call fails.
func (s *survey) eachPartition(ctx context.Context, topic string, fn func(context.Context, kafkaio.Partition, kafkaio.Range) error) error {
	parts := s.partitions(topic)
	ranges, err := s.Cluster.Ranges(ctx, parts)
	if err != nil {
		return err
	}
	return parallel.UntilError(ctx, len(parts), s.Readers, func(ctx context.Context, i int) error { return fn(ctx, parts[i], ranges[parts[i]]) })
}

// read calls fn with the committed records in a range of offsets, one fetch at a time.
func (s *survey) read(ctx context.Context, p kafkaio.Partition, from, end int64, fn func([]plan.Raw) error) error {
	for r := s.Cluster.Read(p, s.topics[p.Topic].ID, from, end); ; {
		recs, _, err := r.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if len(recs) > 0 {
			s.Meter.records.Add(int64(len(recs)))
			err = fn(recs)
		}
		if err != nil {
			return err
		}
	}
}

// eachUnread calls fn with the records after the group's offsets, for several partitions at a time.
func (s *survey) eachUnread(ctx context.Context, topic string, fn func(kafkaio.Partition, []plan.Raw) error) error {
	return s.eachPartition(ctx, topic, func(ctx context.Context, p kafkaio.Partition, have kafkaio.Range) error {
		return s.read(ctx, p, max(have.Start, s.offsets[p].Offset), have.End, func(recs []plan.Raw) error { return fn(p, recs) })
	})
}

// hasUnread reports whether a topic has a record that the group has not consumed. Comparing offsets is not enough,
// because markers and aborted records take up offsets too.
func (s *survey) hasUnread(ctx context.Context, topic string) (bool, error) {
	found := errors.New("found")
	err := s.eachUnread(ctx, topic, func(kafkaio.Partition, []plan.Raw) error { return found })
	if errors.Is(err, found) {
		return true, nil
	}
	return false, err
}

// catch turns a panic in a serde into an error. It must be deferred.
func catch(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the serde panics: %v", cause)
	}
}

// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/state"
)

// A checker decides whether a base can be built on.
type Validator struct {
	cluster kafkaio.Cluster
	now     time.Time
}

// NewValidator returns a Validator that measures the age of stores from the present moment.
func NewValidator(cluster kafkaio.Cluster) Validator { return Validator{cluster, time.Now()} }

// misfit compares what a base says about itself with what it should be: whose data
// it holds, and whether its place in the changelog is still one. It returns why the
// base must be rebuilt, "" if it is good. A base that merely lags is good: a crash
// leaves one behind.
func (v Validator) ValidateHeader(ctx context.Context, have, want state.Header, log kafkaio.Range) (string, error) {
	if cause := have.Differs(want); cause != "" {
		return cause, nil
	}
	if have.Position < log.Start || have.Position > log.End {
		return fmt.Sprintf("its position %d is outside of the changelog, which has offsets %d to %d",
			have.Position, log.Start, log.End), nil
	}
	if have.Position == 0 {
		return "", nil // nothing of the log is in it
	}
	if cause, err := v.replaced(ctx, have); cause != "" || err != nil {
		return cause, err
	}
	if cause, err := v.Diverged(ctx, have); cause != "" || err != nil {
		return cause, err
	}
	cause, err := v.tooOld(ctx, have)
	if cause == "" || err != nil {
		return "", err
	}
	if lacks, err := v.hasNewRecords(ctx, have, log.End); !lacks {
		return "", err // nothing is missing: its age does not matter
	}
	return cause, nil
}

// replaced finds a changelog without a topic id that was deleted and created again. If compaction has removed the
// record that would tell, the base is rebuilt too, which is always right.
func (v Validator) replaced(ctx context.Context, have state.Header) (string, error) {
	last := topicidentity.Record{Offset: have.LastOffset, Sum: have.LastSum}
	if last.IsZero() {
		return "", nil
	}
	switch found, err := v.cluster.Find(ctx, kafkaio.Partition{Topic: have.Changelog, Num: have.Partition}, last.Offset); {
	case err != nil:
		return "", err
	case found.Refutes(last):
		return fmt.Sprintf("topic %s was deleted and created again, or truncated: the record at offset %d is not the one that was applied", have.Changelog, last.Offset), nil
	case found.Status == topicidentity.Compacted:
		return fmt.Sprintf("topic %s has no id, and compaction has removed the record at offset %d by which it would be recognized", have.Changelog, last.Offset), nil
	}
	return "", nil
}

// lacks reports whether the changelog has records that the base has not. There may be markers of transactions alone.
func (v Validator) hasNewRecords(ctx context.Context, have state.Header, end int64) (bool, error) {
	log := v.cluster.Read(kafkaio.Partition{Topic: have.Changelog, Num: have.Partition}, have.ChangelogID, have.Position, end)
	for {
		recs, _, err := log.Next(ctx)
		if errors.Is(err, io.EOF) {
			return false, nil
		}
		if len(recs) > 0 || err != nil {
			return true, err
		}
	}
}

// diverged finds a log that was cut and has grown again with other records: the
// epoch of the last applied record ends before it.
func (v Validator) Diverged(ctx context.Context, have state.Header) (string, error) {
	if have.LeaderEpoch == state.NoEpoch {
		return "", nil
	}
	end, err := v.cluster.EpochEnd(ctx, kafkaio.Partition{Topic: have.Changelog, Num: have.Partition}, have.LeaderEpoch)
	if err != nil {
		return "", err
	}
	if end.Offset < 0 || end.Offset >= have.Position {
		return "", nil // the broker does not know, or agrees
	}
	return fmt.Sprintf("the changelog was cut: leader epoch %d ends at offset %d, and the base is at %d",
		have.LeaderEpoch, end.Offset, have.Position), nil
}

// tooOld finds a base that has missed tombstones: compaction keeps them only for
// delete.retention.ms. Redpanda reports -1 where it keeps them for ever.
func (v Validator) tooOld(ctx context.Context, have state.Header) (string, error) {
	if have.AppliedAt == 0 {
		return "", nil
	}
	const key = "delete.retention.ms"
	value, err := v.cluster.TopicConfig(ctx, have.Changelog, key)
	if err != nil {
		return "", err
	}
	retention := int64(24 * time.Hour / time.Millisecond)
	if ms, err := strconv.ParseInt(value, 10, 64); err == nil {
		retention = ms
	}
	if age := v.now.UnixMilli() - have.AppliedAt; retention >= 0 && age > retention {
		return fmt.Sprintf("its last change is %s old, and the changelog keeps tombstones for %s",
			time.Duration(age)*time.Millisecond, time.Duration(retention)*time.Millisecond), nil
	}
	return "", nil
}

// upgradedHeader returns have with the encodings of want, if those read its rows.
func upgradedHeader(have, want state.Header) state.Header {
	if slices.Contains(storeformat.Readable(want.Serdes), have.Serdes) {
		have.Serdes = want.Serdes
	}
	return have
}

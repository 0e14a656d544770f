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
	"github.com/millrace/millrace/internal/statestore"
)

// A Validator decides whether a backing store (a store's data on disk) can be caught up from its changelog, or must be
// rebuilt.
type Validator struct {
	cluster kafkaio.Cluster
	now     time.Time
}

// NewValidator returns a Validator that measures the age of stores from the present moment.
func NewValidator(cluster kafkaio.Cluster) Validator { return Validator{cluster, time.Now()} }

// ValidateHeader compares the header on disk (have) with the expected one (want), and checks that the store's position
// is still valid in the changelog. It returns why the store must be rebuilt, or "" if it is usable. A store that merely
// lags, as after a crash, is usable.
func (v Validator) ValidateHeader(ctx context.Context, have, want statestore.Header, log kafkaio.Range) (string, error) {
	if cause := have.Differs(want); cause != "" {
		return cause, nil
	}
	if have.Position < log.Start || have.Position > log.End {
		return fmt.Sprintf("its position %d is outside of the changelog, which has offsets %d to %d",
			have.Position, log.Start, log.End), nil
	}
	if have.Position == 0 {
		return "", nil // the store has nothing from the log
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
		return "", err // it has missed no records, so its age does not matter
	}
	return cause, nil
}

// replaced detects that a changelog without a topic id was deleted and recreated: the log no longer has the record that
// the store applied last. It returns the cause for a rebuild, or "". If compaction has removed that record, replaced
// cannot decide and returns a cause too, since a rebuild is always safe.
func (v Validator) replaced(ctx context.Context, have statestore.Header) (string, error) {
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

// hasNewRecords reports whether the changelog has records after the store's position, as opposed to only transaction
// markers.
func (v Validator) hasNewRecords(ctx context.Context, have statestore.Header, end int64) (bool, error) {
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

// Diverged detects a log that was truncated and has since grown with other records. In such a log, the leader epoch of
// the last applied record ends before the store's position. Diverged returns the cause for a rebuild, or "".
func (v Validator) Diverged(ctx context.Context, have statestore.Header) (string, error) {
	if have.LeaderEpoch == statestore.NoEpoch {
		return "", nil
	}
	end, err := v.cluster.EpochEnd(ctx, kafkaio.Partition{Topic: have.Changelog, Num: have.Partition}, have.LeaderEpoch)
	if err != nil {
		return "", err
	}
	if end.Offset < 0 || end.Offset >= have.Position {
		return "", nil // the broker does not know the epoch, or confirms the position
	}
	return fmt.Sprintf("the changelog was truncated: leader epoch %d ends at offset %d, and the store is at %d",
		have.LeaderEpoch, end.Offset, have.Position), nil
}

// tooOld detects a store that may have missed tombstones, which compaction keeps only for delete.retention.ms. Redpanda
// sets that config to -1 if it keeps them forever.
func (v Validator) tooOld(ctx context.Context, have statestore.Header) (string, error) {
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

// upgradedHeader returns the stored header (have). If the program's encodings (in want) can read the stored rows, they
// replace the stored encodings in the result.
func upgradedHeader(have, want statestore.Header) statestore.Header {
	if slices.Contains(storeformat.Readable(want.Serdes), have.Serdes) {
		have.Serdes = want.Serdes
	}
	return have
}

// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/plan"
)

// A table is corrected by comparing all its rows with those of the savepoint. Reading only the new records would not
// do: compaction removes a row that the abandoned run has deleted, and later its tombstone too. The comparison also
// makes a second attempt write nothing twice.

// restoredHeader marks the records that a restore writes to an output table. It has no value.
const restoredHeader = "millrace.restored"

// A table is an output as it was at the savepoint, and as it is.
type table struct {
	was    *savepoint.Topic
	log    topicadmin.Log
	policy savepoint.CleanupPolicy
}

// endAtSavepoint returns the offset at which the abandoned records of a partition begin.
func (t table) endAtSavepoint(partition int) int64 {
	if partition >= len(t.was.Partitions) || t.was.ID != t.log.ID {
		return 0
	}
	return t.was.Partitions[partition].End
}

func (j *job) correctTables(ctx context.Context) error {
	for _, t := range j.tables {
		name := t.log.Name
		if err := j.step(ctx, "comparing the rows of "+name); err != nil {
			return err
		}
		settings, err := j.SettingsOf(ctx, []string{name})
		if err != nil {
			return err
		}
		counts := Table{Topic: name}
		if err := j.Append(ctx, name, t.log.Partitions(), settings[name], func(to topicadmin.Writer) error {
			return j.corrections(ctx, t, func(n int32, r *plan.Raw) error {
				if r.Value == nil {
					counts.Deleted++
				} else {
					counts.Restored++
				}
				if j.DryRun {
					return nil
				}
				return to(n, r)
			})
		}); err != nil {
			return fmt.Errorf("output table %q: %w", name, err)
		}
		j.report.Tables = append(j.report.Tables, counts)
	}
	return nil
}

// corrections writes the records that give a table its rows of the savepoint.
func (j *job) corrections(ctx context.Context, t table, to topicadmin.Writer) error {
	for n, log := range j.Readers(t.log, t.log.Starts, t.log.Ends) {
		if t.was.ID == t.log.ID && t.endAtSavepoint(n) == t.log.Ends[n] {
			continue
		}
		rows := newRows()
		err := j.readRows(ctx, t, n, log, rows)
		if err == nil {
			err = rows.each(func(was, is *plan.Raw) error {
				if r := correction(was, is); r != nil && (is != nil || t.isRemovedByCompaction(n, was)) {
					return to(int32(n), r)
				}
				return ctx.Err()
			})
		}
		if err := errors.Join(err, rows.close()); err != nil {
			return err
		}
	}
	return nil
}

// readRows adds both sides of a partition to rows. A topic that is not compacted still has the records of the
// savepoint, so its present side is only the abandoned records.
func (j *job) readRows(ctx context.Context, t table, n int, log kafkaio.Reader, rows *rows) error {
	if t.was.Whole {
		if err := j.saved.Records(&t.was.Partitions[n], func(r *plan.Raw) error { return cmp.Or(rows.add(then, r), ctx.Err()) }); err != nil {
			return err
		}
	}
	return kafkaio.Each(ctx, log, func(r *plan.Raw) error {
		if !t.was.Whole && r.Offset < t.endAtSavepoint(n) {
			return rows.add(then, r)
		}
		return rows.add(now, r)
	})
}

// isRemovedByCompaction reports whether a record of the savepoint whose key the present side lacks was deleted by the
// abandoned run, rather than by retention or not at all.
func (t table) isRemovedByCompaction(partition int, r *plan.Raw) bool {
	expired := t.policy.Deletes() && t.was.ID == t.log.ID && r.Offset < t.log.Starts[partition]
	return t.was.Whole && !expired
}

// correction returns the record that changes a row back, or nil if it is as it was. was and is are the last records of
// the row's key, one of which may be nil.
func correction(was, is *plan.Raw) *plan.Raw {
	had, has := was != nil && was.Value != nil, is != nil && is.Value != nil
	switch {
	case !had && !has, had && has && bytes.Equal(was.Value, is.Value):
		return nil
	case !had:
		return &plan.Raw{Key: is.Key, Timestamp: is.Timestamp, Headers: []plan.Header{{Key: restoredHeader}}}
	}
	was.Headers = slices.DeleteFunc(was.Headers, func(h plan.Header) bool { return h.Key == order.Header || h.Key == restoredHeader })
	was.Headers = append(was.Headers, plan.Header{Key: restoredHeader})
	return was
}

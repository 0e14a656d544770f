// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/savepoint"
	"github.com/millrace/millrace/internal/topicadmin"
)

// A table is corrected by comparing all its rows with those of the savepoint. Reading only the new records would not
// do: compaction removes a row that the abandoned run has deleted, and later its tombstone too. The comparison also
// makes a second attempt write nothing twice. A temporary database sorts the rows, so that memory stays bounded.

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
	for n, r := range j.Readers(t.log, t.log.Starts, t.log.Ends) {
		end := t.endAtSavepoint(n)
		if t.was.ID == t.log.ID && end == t.log.Ends[n] {
			continue
		}
		expiredBefore := int64(0)
		if t.policy.Deletes() && t.was.ID == t.log.ID {
			expiredBefore = t.log.Starts[n]
		}
		if err := withRows(func(rows *rows) error {
			if t.was.Whole {
				if err := j.saved.Records(&t.was.Partitions[n], func(r *plan.Raw) error { return errors.Join(rows.put(then, r), ctx.Err()) }); err != nil {
					return err
				}
			}
			if err := kafkaio.Each(ctx, r, func(r *plan.Raw) error {
				if !t.was.Whole && r.Offset < end {
					return rows.put(then, r)
				}
				return rows.put(now, r)
			}); err != nil {
				return err
			}
			return rows.each(func(was, is *plan.Raw) error {
				if is == nil && (!t.was.Whole || was.Offset < expiredBefore) { // unchanged, or deleted by retention
					return nil
				}
				if r := correction(was, is); r != nil {
					return to(int32(n), r)
				}
				return ctx.Err()
			})
		}); err != nil {
			return err
		}
	}
	return nil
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

// A side tells the rows of the savepoint from the present ones.
type side byte

const (
	then side = iota
	now
)

// rows holds the last record of each key, for both sides. A key is length | record key | side, and a value is a record
// as in a savepoint.
type rows struct {
	db         *pebble.DB
	batch      *pebble.Batch
	key, value []byte
}

const (
	memtableBytes = 16 << 20
	batchBytes    = 256 << 10
)

// quiet drops the database's informational messages.
type quiet struct{ pebble.Logger }

func (quiet) Infof(string, ...any) {}

// withRows calls fn with empty rows in a temporary directory.
func withRows(fn func(*rows) error) (err error) {
	dir, err := os.MkdirTemp("", "millrace-restore-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	db, err := pebble.Open(dir, &pebble.Options{DisableWAL: true, MemTableSize: memtableBytes, Logger: quiet{pebble.DefaultLogger}})
	if err != nil {
		return err
	}
	r := &rows{db: db, batch: db.NewBatch()}
	return errors.Join(fn(r), r.batch.Close(), db.Close())
}

func (s *rows) put(of side, r *plan.Raw) error {
	if r.Key == nil { // not a row
		return nil
	}
	s.key = append(append(binary.AppendUvarint(s.key[:0], uint64(len(r.Key))), r.Key...), byte(of))
	s.value = savepoint.AppendRecord(s.value[:0], r)
	if err := s.batch.Set(s.key, s.value, nil); err != nil || s.batch.Len() < batchBytes {
		return err
	}
	return s.flush()
}

func (s *rows) flush() error {
	defer s.batch.Reset()
	return s.batch.Commit(pebble.NoSync)
}

// each calls fn for each key, with its records of both sides. A side that lacks the key has nil.
func (s *rows) each(fn func(was, is *plan.Raw) error) (err error) {
	if err := s.flush(); err != nil {
		return err
	}
	it, err := s.db.NewIter(nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for it.First(); it.Valid(); {
		var sides [2]*plan.Raw
		last := len(it.Key()) - 1
		for s.key = append(s.key[:0], it.Key()[:last]...); it.Valid() && bytes.HasPrefix(it.Key(), s.key); it.Next() {
			r := new(plan.Raw)
			if err := savepoint.DecodeRecord(bytes.Clone(it.Value()), r); err != nil {
				return err
			}
			sides[it.Key()[last]] = r
		}
		if err := it.Error(); err != nil {
			return err
		}
		if err := fn(sides[then], sides[now]); err != nil {
			return err
		}
	}
	return nil
}

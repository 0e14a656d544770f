// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// Ranges holds the offset range of each changelog partition.
type Ranges = map[kafkaio.Partition]kafkaio.Range

// Locate calls LocateStore for each store, and sets Progress.Total. origins are the task's committed input offsets.
func (s *Set) Locate(ctx context.Context, origins map[string]task.Origin) (Ranges, error) {
	ranges, err := s.env.Cluster.Ranges(ctx, s.Changelogs())
	if err != nil {
		return nil, err
	}
	missing := int64(0)
	for _, st := range s.All {
		log := ranges[st.Partition()]
		if err := s.LocateStore(ctx, st, log, origins); err != nil {
			return nil, err
		}
		missing += log.End - st.Header.Position
	}
	s.Progress.total.Store(missing)
	return ranges, nil
}

// LocateStore sets st.Header.Position to the offset from which the store must be restored. log is the offset range of
// the changelog. LocateStore returns a [*RebuildError] if the store's data on disk does not match the changelog.
func (s *Set) LocateStore(ctx context.Context, st *Store, log kafkaio.Range, origins map[string]task.Origin) error {
	have, ok, err := st.backing.Header()
	if st.FromStandby {
		have, ok, err = st.Header, true, nil
	}
	if errors.Is(err, statestore.ErrDamaged) || errors.Is(err, statestore.ErrUnusable) {
		return Rebuild(st.Name(), err.Error())
	}
	if err != nil {
		return fmt.Errorf("read the header of store %q: %w", st.Name(), err)
	}
	if !ok {
		st.Header.Position = log.Start
		return nil
	}
	v := NewValidator(s.env.Cluster)
	if changed := s.env.CheckFormat(s.ID, st.Name(), have, st.Header); changed != nil {
		// A changed format is an error, unless the changelog was recreated. The store is then simply rebuilt below.
		if cause, err := v.replaced(ctx, have); cause == "" {
			return cmp.Or(err, changed)
		}
	}
	s.SkipExpired(st, &have, log, origins)
	cause, err := v.ValidateHeader(ctx, upgradedHeader(have, st.Header), st.Header, log)
	if err != nil {
		return fmt.Errorf("check the backing store of %q: %w", st.Name(), err)
	}
	if cause != "" {
		return Rebuild(st.Name(), cause)
	}
	st.Header.Position, st.Header.LeaderEpoch = have.Position, have.LeaderEpoch
	st.Header.LastOffset, st.Header.LastSum = have.LastOffset, have.LastSum
	return nil
}

// SkipExpired handles a store whose position, in the header h, is before the start of its changelog. If all rows of the
// store have expired, it moves the position to that start and returns true. This case is common with short windows,
// because the data on disk often lags by more than a window. The alternative would be to rebuild all stores of the
// task.
func (s *Set) SkipExpired(st *Store, h *statestore.Header, log kafkaio.Range, origins map[string]task.Origin) bool {
	store, ok := st.Core.(interface{ Outlived(int64) (bool, error) })
	if !ok || h.Position >= log.Start {
		return false
	}
	// An error means that the store is damaged. It then counts as not expired, and is rebuilt.
	if expired, _ := store.Outlived(task.ObservedTime(st.Name(), origins)); !expired {
		return false
	}
	s.env.Log.Debug("a store continues at the start of its changelog: all its rows have expired",
		"task", s.ID, "store", st.Name(), "offset", log.Start)
	h.Position, h.LeaderEpoch, h.AppliedAt = log.Start, statestore.NoEpoch, 0
	return true
}

// RestoreOptions are the options of [Set.Restore].
type RestoreOptions struct {
	// ReadBytes limits the memory of one read from a changelog. Default: the cluster's ReadMemory.
	ReadBytes int64
	// Check may reject records before they are applied. Required.
	Check func(*Store, []plan.Raw) error
	// Done is called for each store, with the last commit header among its restored records. Required.
	Done func(LastCommit)
}

// Restore reads the changelogs up to the ends in ranges, which Locate has returned.
func (s *Set) Restore(ctx context.Context, ranges Ranges, opts RestoreOptions) error {
	s.Progress.begin()
	end := func(st *Store) int64 { return ranges[st.Partition()].End }
	reads := ReadAheadQueue{
		Count:   len(s.All),
		Offsets: func(i int) int64 { return end(s.All[i]) - s.All[i].Header.Position },
		Open: func(i int) *ReadAhead {
			st := s.All[i]
			r := s.env.Cluster.Read(st.Partition(), st.Header.ChangelogID, st.Header.Position, end(st))
			if opts.ReadBytes > 0 {
				kafkaio.ReadWithin(r, opts.ReadBytes)
			}
			return NewReadAhead(ctx, r)
		},
	}
	defer reads.Close()
	for _, st := range s.All {
		if err := s.restoreStore(ctx, st, reads.Next(), opts); err != nil {
			return err
		}
	}
	took, log := time.Since(time.Unix(0, s.Progress.began.Load())), s.env.Log.Debug
	if took >= logInterval { // long enough for somebody to have waited
		log = s.env.Log.Info
	}
	log("restored", "task", s.ID, "stores", len(s.All), "records", s.Progress.Restored(), "took", took)
	return nil
}

// restoreStore applies all records of r to st, and closes r.
func (s *Set) restoreStore(ctx context.Context, st *Store, r *ReadAhead, opts RestoreOptions) error {
	began, from := time.Now(), st.Header.Position
	defer r.Close()
	var changes []statestore.Change
	for {
		recs, next, err := r.Next(ctx)
		if errors.Is(err, io.EOF) {
			break
		}
		if _, ok := errors.AsType[*kafkaio.OutOfRangeError](err); ok {
			return Rebuild(st.Name(), err.Error())
		}
		if err != nil {
			return fmt.Errorf("restore store %q: %w", st.Name(), err)
		}
		if err := opts.Check(st, recs); err != nil {
			return err
		}
		if changes, err = st.Apply(changes, recs, next); err != nil {
			return err
		}
		s.Progress.restored.Add(next.Offset - from)
		s.logProgress(st)
		from = next.Offset
	}
	opts.Done(st.last)
	st.last = LastCommit{}
	if err := st.Core.Restored(); err != nil {
		return fmt.Errorf("restore store %q: %w", st.Name(), err)
	}
	s.env.Log.Debug("store restored", "task", s.ID, "store", st.Name(), "offset", from, "took", time.Since(began))
	return nil
}

// logProgress logs the progress of the restore, at most once per logInterval.
func (s *Set) logProgress(st *Store) {
	p, now := &s.Progress, time.Now()
	if now.Sub(p.logged) < logInterval {
		return
	}
	p.logged = now
	s.env.Log.Info("restoring", "task", s.ID, "store", st.Name(), "read", p.Restored(), "of", p.Total(), "left", p.Left(now))
}

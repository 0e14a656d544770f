// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/statestore"
)

// Stale lets a standby respond for a task whose owner is unreachable, moving or restoring. Without it, the query waits
// for the owner.
//
// The query sets *age before it returns its first row: to 0 if only owners have responded, and otherwise to the time
// since the standbys last saw the owners commit. Input from that time may be missing, so the result can be older than an
// earlier one. Give each query its own variable. Stale has no effect on watches and counts, or together with [After] or
// [Here].
//
//	var age time.Duration
//	n, ok, err := counts.Get(ctx, "alice", query.Stale(&age))
func Stale(age *time.Duration) Option {
	return func(o *options) {
		*age = 0
		o.stale = &staleness{began: time.Now(), age: age}
	}
}

// A staleness collects the age of a result from the standbys that have responded.
type staleness struct {
	began time.Time

	mu  sync.Mutex
	age *time.Duration
}

func (s *staleness) raise(age time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*s.age = max(*s.age, age, 1)
}

func (o *options) acceptsStale() bool { return o.stale != nil && len(o.after) == 0 && !o.here }

const (
	// patience is how long an instance may take to begin its response. The last holder of a task also gets as much time
	// as the query has taken so far, so that a slow one succeeds on a retry.
	patience = time.Second
	// silence is how long a response may stall once it has begun, and how long an instance that has failed is then asked
	// only after the others.
	silence = 5 * time.Second
)

// getByScan looks a key up as a range of one key, which standbys serve too.
func (s *source) getByScan(ctx context.Context, key []byte, o *options) (lookupResult, error) {
	rows, err := s.tryOpen(ctx, wanted{key: key, span: statestore.Span{First: key, Last: key}}, o)
	if err != nil {
		return lookupResult{}, err
	}
	defer rows.Close()
	if rows.Next() {
		return lookupResult{bytes.Clone(rows.Value()), rows.Timestamp(), true}, nil
	}
	return lookupResult{}, rows.Err()
}

// openAnyCopy is openParts for a query that accepts stale rows.
func (s *source) openAnyCopy(ctx context.Context, partitions []int32, w wanted, stale *staleness) (statestore.RawRows, error) {
	var all []statestore.RawRows
	for _, p := range partitions {
		rows, err := s.openBestCopy(ctx, p, w, stale)
		if err != nil {
			return nil, errors.Join(err, w.span.Merge(all...).Close())
		}
		all = append(all, rows)
	}
	return w.span.Merge(all...), nil
}

// A holder is an instance that has the rows of a task.
type holder struct {
	addr    string // "": this instance
	standby bool
}

// openBestCopy starts a scan of one partition, at the first holder that responds.
func (s *source) openBestCopy(ctx context.Context, partition int32, w wanted, stale *staleness) (statestore.RawRows, error) {
	holders, failed := s.holders(partition)
	for i, h := range holders {
		limit := patience
		if i == len(holders)-1 {
			limit += time.Since(stale.began)
		}
		rows, age, err := s.openCopy(ctx, h, partition, w, limit)
		switch {
		case err == nil:
			if h.standby {
				stale.raise(age)
			}
			return rows, nil
		case ctx.Err() != nil || !isRetriable(err):
			return nil, cmp.Or(failed, err)
		case errors.Is(err, ErrUnreachable):
			s.noteSilent(h)
		}
		failed = cmp.Or(failed, err)
	}
	return nil, failed
}

// holders returns the instances to ask for a partition, in order: the owner and then the standbys, but first those that
// have not failed recently. If the owner is not known, the error says why.
func (s *source) holders(partition int32) (all []holder, noOwner error) {
	id, owner := s.task(partition), ""
	if _, noOwner = s.part(partition); noOwner != nil && !s.global {
		owner, noOwner = s.owner(id, noOwner)
	}
	if noOwner == nil {
		all = append(all, holder{addr: owner})
	}
	if s.app.HasStandby(id) {
		all = append(all, holder{standby: true})
	}
	if view := s.app.View(); view != nil {
		for _, h := range view.Hosts {
			if h.Queries != "" && h.Queries != s.peers.self && slices.ContainsFunc(h.Standby, func(r assign.Replica) bool { return r.Task == id }) {
				all = append(all, holder{h.Queries, true})
			}
		}
	}
	silent := slices.DeleteFunc(slices.Clone(all), func(h holder) bool { return !s.isSilent(h) })
	return append(slices.DeleteFunc(all, func(h holder) bool { return slices.Contains(silent, h) }), silent...), noOwner
}

func (s *source) noteSilent(h holder) {
	if !s.isSilent(h) {
		s.silent.Store(h, time.Now())
	}
}

func (s *source) isSilent(h holder) bool {
	since, ok := s.silent.Load(h)
	return ok && time.Since(since.(time.Time)) < silence
}

// openCopy starts a scan of one partition at one holder. It gives up if that takes longer than limit.
func (s *source) openCopy(ctx context.Context, h holder, partition int32, w wanted, limit time.Duration) (rows statestore.RawRows, age time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(limit, func() {
		s.noteSilent(h)
		cancel(ErrUnreachable)
	})
	q := s.newRequest()
	q.Partitions, q.Span, q.Limit = []int32{partition}, w.span, w.limit
	switch {
	case h.standby && h.addr == "":
		rows, age, err = scanStandbys(ctx, s.app, q)
	case h.standby:
		rows, age, err = s.peers.standbyRows(ctx, h.addr, q)
	default:
		rows, err = s.openParts(ctx, q.Partitions, w, &none, nil)
	}
	if expired := !timer.Stop(); expired && err == nil {
		<-ctx.Done()
		err = errors.Join(context.Cause(ctx), rows.Close())
	}
	if err != nil {
		cancel(nil)
		return nil, 0, err
	}
	return &guardedRows{rows, timer, cancel}, age, nil
}

// guardedRows end their request if it stalls, and when they are closed.
type guardedRows struct {
	statestore.RawRows
	stalled *time.Timer
	cancel  context.CancelCauseFunc
}

func (r *guardedRows) Next() bool {
	r.stalled.Reset(silence)
	defer r.stalled.Stop()
	return r.RawRows.Next()
}

func (r *guardedRows) Close() error {
	defer r.cancel(nil)
	return r.RawRows.Close()
}

// scanStandbys starts a scan of standbys on this instance, and returns the age of the oldest.
func scanStandbys(ctx context.Context, app *engine.App, q rowsRequest) (_ statestore.RawRows, oldest time.Duration, _ error) {
	var all []statestore.RawRows
	for _, p := range q.Partitions {
		rows, age, err := app.ScanStandby(ctx, assign.TaskID{Sub: q.Sub, Partition: p}, q.Store, q.Span)
		if err != nil {
			return nil, 0, errors.Join(err, q.Span.Merge(all...).Close())
		}
		all, oldest = append(all, rows), max(oldest, age)
	}
	return q.Span.Merge(all...), oldest, nil
}

// standbyRows requests rows from the standbys of the instance at addr, and returns their age.
func (p peers) standbyRows(ctx context.Context, addr string, q rowsRequest) (statestore.RawRows, time.Duration, error) {
	resp, err := p.post(ctx, addr, standbyPath, q)
	if err != nil {
		return nil, 0, err
	}
	age, err := strconv.ParseInt(resp.Header.Get(ageHeader), 10, 64)
	if err != nil {
		return nil, 0, errors.Join(fmt.Errorf("instance %s did not report the age of its standby: %w", addr, err), resp.Body.Close())
	}
	return newRowReader(resp.Body), time.Duration(age), nil
}

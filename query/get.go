// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/statestore"
)

// A lookupResult is the row of a key. ok is false if there is none.
type lookupResult struct {
	value     []byte
	timestamp int64
	ok        bool
}

// get looks up a key. For a local key it adds little to the cost of the store's own Get.
func (s *source) get(ctx context.Context, key []byte, o *options) (row lookupResult, err error) {
	if s.err != nil {
		return row, s.err
	}
	if ctx.Err() != nil {
		return row, context.Cause(ctx)
	}
	err = s.retry(ctx, o, func() (err error) {
		row, err = s.tryGet(ctx, key, o)
		return err
	})
	return row, err
}

func (s *source) tryGet(ctx context.Context, key []byte, o *options) (lookupResult, error) {
	if o.acceptsStale() {
		return s.getByScan(ctx, key, o)
	}
	n, sure, err := s.partitions()
	if err != nil {
		return lookupResult{}, err
	}
	home := s.homeOf(key, n)
	if len(o.after) > 0 {
		if err := s.awaitRecords(ctx, o.after, []int32{home}); err != nil {
			return lookupResult{}, err
		}
	}
	row, err := s.getAtHome(ctx, key, home, o)
	if err != nil || row.ok || sure {
		return row, err
	}
	return s.getElsewhere(ctx, key, home, n, o)
}

// getAtHome looks in the key's home partition, the one that its hash selects.
func (s *source) getAtHome(ctx context.Context, key []byte, home int32, o *options) (lookupResult, error) {
	h, err := s.local(home)
	if err == nil {
		return h.get(key)
	}
	if !unavailable(err) || o.here || s.global {
		return lookupResult{}, err
	}
	owner, err := s.owner(s.task(home), err)
	if err != nil {
		return lookupResult{}, err
	}
	l, err := s.lookups.wait(ctx, s.lookups.add(lookupQueue{owner, home}, lookup{key: key}))
	return l.lookupResult, err
}

// getElsewhere looks in all n partitions except home.
func (s *source) getElsewhere(ctx context.Context, key []byte, home, n int32, o *options) (lookupResult, error) {
	others, err := s.otherPartitions(ctx, home, n, o)
	if err != nil {
		return lookupResult{}, err
	}
	here, remote, failed := s.locate(others, o)
	for _, part := range here {
		h, err := s.local(part.Partition())
		if err != nil {
			return lookupResult{}, err
		}
		if row, err := h.get(key); err != nil || row.ok {
			return row, err
		}
	}
	if failed != nil {
		return lookupResult{}, failed
	}
	return s.getRemote(ctx, key, remote)
}

// getRemote looks up a key on other instances in parallel. remote lists the partitions to search on each.
func (s *source) getRemote(ctx context.Context, key []byte, remote map[string][]int32) (row lookupResult, failed error) {
	var tickets []*ticket[lookup]
	for owner, partitions := range remote {
		tickets = append(tickets, s.lookups.add(lookupQueue{owner, anyPartition}, lookup{key: key, partitions: partitions}))
	}
	for _, t := range tickets {
		if l, err := s.lookups.wait(ctx, t); err != nil {
			failed = err
		} else if l.ok {
			row = l.lookupResult
		}
	}
	return row, failed
}

func unavailable(err error) bool {
	_, is := errors.AsType[*UnavailableError](err)
	return is
}

// A localStore is the store in one task of this instance.
type localStore struct {
	part *engine.Part
	view statestore.RawView
}

func (h localStore) get(key []byte) (row lookupResult, err error) {
	if row.value, row.timestamp, row.ok, err = h.view.Get(key); err == nil {
		err = h.part.Check()
	}
	return row, err
}

// local returns the store in a local task, and caches it for later queries.
func (s *source) local(partition int32) (localStore, error) {
	var known map[int32]localStore
	if all := s.here.Load(); all != nil {
		known = *all
	}
	if h, ok := known[partition]; ok && !h.part.Ended() {
		return h, nil
	}
	part, err := s.part(partition)
	if err != nil {
		return localStore{}, err
	}
	view, err := part.View(s.name)
	if err != nil {
		return localStore{}, err
	}
	more := map[int32]localStore{partition: {part, view}}
	for p, h := range known {
		if p != partition && !h.part.Ended() {
			more[p] = h
		}
	}
	s.here.Store(&more)
	return more[partition], nil
}

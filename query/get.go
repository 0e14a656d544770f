// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/statestore"
)

// An answer is the row of a key, if ok.
type answer struct {
	value     []byte
	timestamp int64
	ok        bool
}

// get looks a key up. A key of this instance costs little more than its store does.
func (s *source) get(ctx context.Context, key []byte, o *options) (row answer, err error) {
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

func (s *source) tryGet(ctx context.Context, key []byte, o *options) (answer, error) {
	n, sure, err := s.partitions()
	if err != nil {
		return answer{}, err
	}
	home := s.homeOf(key, n)
	if len(o.after) > 0 {
		if err := s.reach(ctx, o.after, []int32{home}); err != nil {
			return answer{}, err
		}
	}
	row, err := s.getAtHome(ctx, key, home, o)
	if err != nil || row.ok || sure {
		return row, err
	}
	return s.getAstray(ctx, key, home, n, o)
}

// getAtHome looks in the partition of the key's hash.
func (s *source) getAtHome(ctx context.Context, key []byte, home int32, o *options) (answer, error) {
	h, err := s.hold(home)
	if err == nil {
		return h.get(key)
	}
	if !unavailable(err) || o.here || s.global {
		return answer{}, err
	}
	owner, err := s.owner(s.task(home), err)
	if err != nil {
		return answer{}, err
	}
	l, err := s.lookups.wait(ctx, s.lookups.add(lookupLine{owner, home}, lookup{key: key}))
	return l.answer, err
}

// getAstray looks in the other partitions of n.
func (s *source) getAstray(ctx context.Context, key []byte, home, n int32, o *options) (answer, error) {
	others, err := s.astray(ctx, home, n, o)
	if err != nil {
		return answer{}, err
	}
	here, remote, failed := s.spread(others, o)
	for _, part := range here {
		h, err := s.hold(part.Partition())
		if err != nil {
			return answer{}, err
		}
		if row, err := h.get(key); err != nil || row.ok {
			return row, err
		}
	}
	if failed != nil {
		return answer{}, failed
	}
	return s.askAll(ctx, key, remote)
}

// askAll asks some instances side by side for a key in some of their partitions.
func (s *source) askAll(ctx context.Context, key []byte, remote map[string][]int32) (row answer, failed error) {
	var tickets []*ticket[lookup]
	for owner, partitions := range remote {
		tickets = append(tickets, s.lookups.add(lookupLine{owner, anyPartition}, lookup{key: key, partitions: partitions}))
	}
	for _, t := range tickets {
		if l, err := s.lookups.wait(ctx, t); err != nil {
			failed = err
		} else if l.ok {
			row = l.answer
		}
	}
	return row, failed
}

func unavailable(err error) bool {
	_, is := errors.AsType[*UnavailableError](err)
	return is
}

// A held is the store in a task of this instance.
type held struct {
	part *engine.Part
	view statestore.RawView
}

func (h held) get(key []byte) (row answer, err error) {
	if row.value, row.timestamp, row.ok, err = h.view.Get(key); err == nil {
		err = h.part.Check()
	}
	return row, err
}

// hold finds the store in a task, and remembers it for the next query.
func (s *source) hold(partition int32) (held, error) {
	var known map[int32]held
	if all := s.here.Load(); all != nil {
		known = *all
	}
	if h, ok := known[partition]; ok && !h.part.Ended() {
		return h, nil
	}
	part, err := s.part(partition)
	if err != nil {
		return held{}, err
	}
	view, err := part.View(s.name)
	if err != nil {
		return held{}, err
	}
	more := map[int32]held{partition: {part, view}}
	for p, h := range known {
		if p != partition && !h.part.Ended() {
			more[p] = h
		}
	}
	s.here.Store(&more)
	return more[partition], nil
}

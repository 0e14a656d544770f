// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/statestore"
)

// wanted describes the rows that a query selects.
type wanted struct {
	span  statestore.Span
	key   []byte            // set if the query selects a single key
	keys  keyorder.Encoding // zero: rows come in the order of their encodings
	index *statestore.Index // set if the span is one of a secondary index
	// limit is how many of the span's first rows suffice. 0: all.
	limit int
}

// sorter returns a sorter for the rows, or nil if stores deliver them in the order of their keys.
func (w wanted) sorter() *keyorder.Sorter {
	return w.keys.Sorter(w.span.First, w.span.Last, w.span.Order == statestore.Backward)
}

// scan yields the rows that a query selects. A failure before the first row is retried.
func scan[R any](ctx context.Context, s *source, given []Option, want func() (wanted, error), decode func(place, value []byte, timestamp int64) (R, error)) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		var none R
		if s.err != nil {
			yield(none, s.err)
			return
		}
		o := optionsOf(given)
		w, err := s.ordered(want, o)
		if err != nil {
			yield(none, err)
			return
		}
		if w.span.Order = o.order; w.sorter() == nil { // a sorter may put any row first
			w.limit = o.limit
		}
		begun, stopped := false, false
		err = s.retry(ctx, o, func() error {
			rows, err := s.tryOpen(ctx, w, o)
			if err != nil {
				return err
			}
			defer rows.Close()
			rows = limited(s.sorted(ctx, rows, w, o), o.limit)
			for rows.Next() {
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				row, err := decode(rows.Place(), rows.Value(), rows.Timestamp())
				if err != nil {
					return err
				}
				if begun = true; !yield(row, nil) {
					stopped = true
					return nil
				}
			}
			if err := rows.Err(); err != nil && begun && !isFinal(err) {
				return s.brokenOff(err)
			}
			return rows.Err()
		})
		if err != nil && !stopped {
			yield(none, err)
		}
	}
}

// ordered calls the function want, and adds the store's key order to the result. It fails if the key encoding does not
// support the requested range or prefix.
func (s *source) ordered(want func() (wanted, error), o *options) (wanted, error) {
	w, err := want()
	store, ok := s.codec.(interface{ KeyOrder() keyorder.Encoding })
	switch {
	case err != nil || !ok || o.byEncoding || w.index != nil:
		return w, err
	case w.span.Prefix:
		err = store.KeyOrder().CheckPrefix()
	default:
		w.keys = store.KeyOrder()
		w.span.Suffix = w.keys.Suffix
		w.span.Keys, err = w.keys.Between(w.span.First, w.span.Last)
	}
	return w, unordered(err)
}

// unordered adds advice to an error about key order. It returns nil for nil.
func unordered(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w; to page through all rows, compare keys by encoding (query.ByEncoding, by=encoding, --by-encoding)", ErrInvalidQuery, err)
}

// tryOpen starts a scan of all partitions that may hold selected rows.
func (s *source) tryOpen(ctx context.Context, w wanted, o *options) (statestore.RawRows, error) {
	n, sure, err := s.partitions()
	if err != nil {
		return nil, err
	}
	if w.key == nil {
		all := allOf(n)
		if err := s.awaitRecords(ctx, o.after, all); err != nil {
			return nil, err
		}
		return s.openParts(ctx, all, w, o, nil)
	}
	home := s.homeOf(w.key, n)
	if err := s.awaitRecords(ctx, o.after, []int32{home}); err != nil {
		return nil, err
	}
	first, err := s.openParts(ctx, []int32{home}, w, o, nil)
	if err != nil || sure || n == 1 {
		return first, err
	}
	if first.Next() {
		return &peeked{first, true}, nil
	}
	if err := first.Err(); err != nil {
		return nil, err
	}
	others, err := s.otherPartitions(ctx, home, n, o)
	if err != nil {
		return nil, err
	}
	return s.openParts(ctx, others, w, o, nil)
}

func allOf(n int32) []int32 {
	all := make([]int32, n)
	for p := range n {
		all[p] = p
	}
	return all
}

// openParts starts a scan of the given partitions, local or remote. If the map next is not nil, openParts fills it with
// the changelog offsets from which a watch must continue after the scanned rows.
func (s *source) openParts(ctx context.Context, partitions []int32, w wanted, o *options, next changelogs) (statestore.RawRows, error) {
	if o.acceptsStale() && next == nil {
		return s.openAnyCopy(ctx, partitions, w, o.stale)
	}
	here, remote, err := s.locate(partitions, o)
	if err != nil {
		return nil, err
	}
	rows, err := scanParts(here, s.name, w.span, next)
	if err != nil {
		return nil, err
	}
	for owner, its := range remote {
		more, err := s.scanAt(ctx, owner, its, w, next)
		if err != nil {
			return nil, errors.Join(err, rows.Close())
		}
		rows = w.span.Merge(rows, more)
	}
	return rows, nil
}

// otherPartitions lists the partitions to search for a key that is missing from home, the partition that its hash
// selects. It first waits until those partitions reflect the records of the After option.
func (s *source) otherPartitions(ctx context.Context, home, n int32, o *options) ([]int32, error) {
	others := slices.DeleteFunc(allOf(n), func(p int32) bool {
		if p == home || !o.here {
			return p == home
		}
		_, err := s.part(p)
		return err != nil
	})
	return others, s.awaitRecords(ctx, o.after, others)
}

// locate groups partitions by owner: the local tasks, and the remote partitions by address. If a partition has no
// owner, it returns the other partitions along with an error.
func (s *source) locate(partitions []int32, o *options) (here []*engine.Part, remote map[string][]int32, failed error) {
	remote = map[string][]int32{}
	for _, p := range partitions {
		part, err := s.part(p)
		switch {
		case err == nil:
			here = append(here, part)
		case !o.here:
			var owner string
			if owner, err = s.owner(s.task(p), err); err == nil {
				remote[owner] = append(remote[owner], p)
			}
		case len(partitions) > 1:
			continue
		}
		failed = cmp.Or(failed, err)
	}
	return here, remote, failed
}

// changelogs are offsets by partition.
type changelogs map[int32]int64

// scanParts starts a scan of local tasks; see openParts.
func scanParts(parts []*engine.Part, store string, span statestore.Span, next changelogs) (statestore.RawRows, error) {
	var all []statestore.RawRows
	for _, part := range parts {
		var rows *engine.Scan
		var err error
		if next == nil {
			rows, err = part.Scan(store, span)
		} else {
			rows, next[part.Partition()], err = part.ScanWatched(store, span)
		}
		if err != nil {
			return nil, errors.Join(err, span.Merge(all...).Close())
		}
		all = append(all, rows)
	}
	return span.Merge(all...), nil
}

// limited returns the first n rows, or all rows if n is below 1. The caller must close them even if it reads them all.
func limited(rows statestore.RawRows, n int) statestore.RawRows {
	if n < 1 {
		return rows
	}
	return &firstRows{rows, n}
}

type firstRows struct {
	statestore.RawRows
	left int
}

func (f *firstRows) Next() bool {
	f.left--
	return f.left >= 0 && f.RawRows.Next()
}

// peeked wraps rows on which Next was already called once, and yields that first row again.
type peeked struct {
	statestore.RawRows
	first bool
}

func (p *peeked) Next() bool {
	if p.first {
		p.first = false
		return true
	}
	return p.RawRows.Next()
}

// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/query/internal/fanout"
)

// A Change is an update or deletion of a row.
type Change[K, V any] struct {
	Row[K, V] // for a deletion: the key and the time of the deletion
	Deleted   bool
	Present   bool // the row existed when the watch began; it has not changed
}

// watch yields the rows that a query selects, and then their changes. It reads the changes from the store's changelog,
// starting right after the scanned rows. So a slow reader does not block processing, and a moving task does not
// interrupt the watch.
func watch[K, V any](ctx context.Context, s *source, given []Option, want func() (wanted, error), decode func(place, value []byte, timestamp int64) (Row[K, V], error)) iter.Seq2[Change[K, V], error] {
	return func(yield func(Change[K, V], error) bool) {
		if err := cmp.Or(s.err, context.Cause(ctx)); err != nil {
			yield(Change[K, V]{}, err)
			return
		}
		o := optionsOf(given)
		w, err := s.ordered(want, o)
		if err == nil {
			err = s.watch(ctx, w, o, func(c rawChange) (bool, error) {
				row, err := decode(c.place, c.value, c.timestamp)
				return err == nil && yield(Change[K, V]{row, c.value == nil, c.present}, nil), err
			})
		}
		if err != nil {
			yield(Change[K, V]{}, err)
		}
	}
}

type rawChange struct {
	place, value []byte // value nil: the row was deleted
	timestamp    int64
	present      bool
}

// watch calls each for the wanted rows and their changes until it returns false.
func (s *source) watch(ctx context.Context, want wanted, o *options, each func(rawChange) (bool, error)) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var rows statestore.RawRows
	var next changelogs
	var began time.Time
	err := s.retry(ctx, o, func() error {
		n, _, err := s.partitions()
		if err == nil {
			err = s.awaitRecords(ctx, o.after, allOf(n))
		}
		if err == nil {
			next, began = changelogs{}, time.Now()
			rows, err = s.openParts(ctx, allOf(n), wanted{span: want.span}, o, next)
		}
		return err
	})
	if err != nil {
		return err
	}
	codec := s.codec.(statestore.Readable)
	f, err := s.openFeed(codec, next)
	if err != nil {
		return errors.Join(err, rows.Close())
	}
	defer f.close()
	defer context.AfterFunc(f.ctx, func() { stop(context.Cause(f.ctx)) })()
	defer s.app.CountWatch()()
	followed := want.span
	if want.index != nil { // any row may enter or leave the result
		followed, each = statestore.Span{}, s.watchIndex(want, each)
	}
	if on, err := s.present(s.sorted(ctx, rows, want, o), each); !on {
		return err
	}
	if o.caughtUp != nil {
		o.caughtUp()
	}
	w := &follower{f, fanout.NewSubscriber(followed.Cover()), followed, codec.Places(followed), each, began}
	return w.follow(ctx, next)
}

// present calls each for the existing rows.
func (s *source) present(rows statestore.RawRows, each func(rawChange) (bool, error)) (on bool, err error) {
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if on, err := each(rawChange{rows.Place(), rows.Value(), rows.Timestamp(), true}); !on {
			return false, err
		}
	}
	if err = rows.Err(); err != nil && !isFinal(err) {
		err = s.brokenOff(err)
	}
	return err == nil, err
}

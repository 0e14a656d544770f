// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/query/internal/fanout"
	"github.com/millrace/millrace/state"
)

// A Change is a row that has a new value, or has none any more.
type Change[K, V any] struct {
	Row[K, V] // of a row that was deleted: its key, and the time of that
	Deleted   bool
	Present   bool // the row was there when the watch began, and this is no change
}

// watch gives the rows that a query wants, and then their changes: from the changelogs of the store, behind what the
// rows have. So neither a slow reader nor a task that moves is in anybody's way.
func watch[K, V any](ctx context.Context, s *source, codec state.Readable, given []Option, want func() (wanted, error), decode func(place, value []byte, timestamp int64) (Row[K, V], error)) iter.Seq2[Change[K, V], error] {
	return func(yield func(Change[K, V], error) bool) {
		if err := cmp.Or(s.err, context.Cause(ctx)); err != nil {
			yield(Change[K, V]{}, err)
			return
		}
		w, err := want()
		if err == nil {
			err = s.watch(ctx, codec, w.span, optionsOf(given), func(c rawChange) (bool, error) {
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

// watch calls each for the rows of a span and their changes until it returns false.
func (s *source) watch(ctx context.Context, codec state.Readable, span state.Span, o *options, each func(rawChange) (bool, error)) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var rows state.RawRows
	var next changelogs
	err := s.retry(ctx, o, func() error {
		n, _, err := s.partitions()
		if err == nil {
			err = s.reach(ctx, o.after, allOf(n))
		}
		if err == nil {
			next = changelogs{}
			rows, err = s.openParts(ctx, allOf(n), span, o, next)
		}
		return err
	})
	if err != nil {
		return err
	}
	f, err := s.openFeed(codec, next)
	if err != nil {
		return errors.Join(err, rows.Close())
	}
	defer f.close()
	defer context.AfterFunc(f.ctx, func() { stop(context.Cause(f.ctx)) })()
	defer s.app.CountWatch()()
	if on, err := s.present(rows, each); !on {
		return err
	}
	if o.caughtUp != nil {
		o.caughtUp()
	}
	w := follower{f, fanout.NewSubscriber(span.First, span.Upper()), codec.Places(span), each}
	return w.follow(ctx, next)
}

// present gives the rows that there are.
func (s *source) present(rows state.RawRows, each func(rawChange) (bool, error)) (on bool, err error) {
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if on, err := each(rawChange{rows.Place(), rows.Value(), rows.Timestamp(), true}); !on {
			return false, err
		}
	}
	if err := rows.Err(); err != nil {
		return false, s.brokenOff(err)
	}
	return true, nil
}

// A follower is a watch that has given the rows that there were.
type follower struct {
	feed       *feed
	subscriber *fanout.Subscriber
	placeOf    func(record []byte) ([]byte, bool, error)
	each       func(rawChange) (bool, error)
}

// follow gives what comes in the changelogs from some offsets on: from the feed, or by itself while it is behind that.
func (w follower) follow(ctx context.Context, from changelogs) error {
	defer w.feed.Leave(w.subscriber)
	for {
		missed, joined := w.feed.Join(w.subscriber, from)
		var err error
		if !joined {
			if missed, joined, err = w.catchUp(ctx, from); !joined {
				return err
			}
		}
		if on, err := w.give(latest(missed)); !on {
			return err
		}
		if from, err = w.receive(ctx); from == nil {
			return err
		}
	}
}

// receive gives what the feed deals. If the feed drops the watch, it returns where to go on. Else the watch has ended.
func (w follower) receive(ctx context.Context) (behind changelogs, err error) {
	for behind == nil {
		select {
		case <-w.subscriber.Ready():
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		d := w.feed.Take(w.subscriber)
		if d.Piled {
			d.Records = latest(d.Records)
		}
		if on, err := w.give(d.Records); !on {
			return nil, err
		}
		behind = d.Behind
	}
	return behind, nil
}

// catchUp reads the changelogs with a client of its own until it has joined the feed, or the watch has ended.
func (w follower) catchUp(ctx context.Context, at changelogs) (missed []*kgo.Record, joined bool, err error) {
	log, err := w.feed.source.openChangelog(at)
	if err != nil {
		return nil, false, err
	}
	defer log.client.Close()
	defer w.feed.source.app.CountWatchBehind()()
	for !joined {
		batches, err := log.poll(ctx)
		if err != nil {
			return nil, false, err
		}
		var records []*kgo.Record
		for _, b := range batches {
			records, at[b.Partition] = append(records, b.Records...), b.Next
		}
		if on, err := w.give(latest(records)); !on {
			return nil, false, err
		}
		missed, joined = w.feed.Join(w.subscriber, at)
	}
	return missed, true, nil
}

// give gives the changes of the wanted rows among some records.
func (w follower) give(records []*kgo.Record) (on bool, err error) {
	for _, r := range records {
		place, ok, err := w.placeOf(r.Key)
		if err != nil {
			return false, err
		}
		if !ok {
			continue
		}
		if on, err := w.each(rawChange{place, r.Value, r.Timestamp.UnixMilli(), false}); !on {
			return false, err
		}
	}
	return true, nil
}

// latest leaves the last one of the changes of each row: a slow reader gets no more.
func latest(records []*kgo.Record) []*kgo.Record {
	if len(records) < 2 {
		return records
	}
	last := make(map[string]int, len(records))
	for i, r := range records {
		last[string(r.Key)] = i
	}
	kept := records[:0]
	for i, r := range records {
		if last[string(r.Key)] == i {
			kept = append(kept, r)
		}
	}
	return kept
}

// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/query/internal/fanout"
)

// A follower is the second phase of a watch: it emits changes after the existing rows have been emitted.
type follower struct {
	feed       *feed
	subscriber *fanout.Subscriber
	span       statestore.Span
	placeOf    func(record []byte) ([]byte, bool, error)
	each       func(rawChange) (bool, error)
	complete   time.Time // changes that it has not received were written after about this time
}

// follow emits the changes from the given changelog offsets on. It takes them from the shared feed, or reads the
// changelog itself while it is behind the feed.
func (w *follower) follow(ctx context.Context, from changelogs) error {
	defer w.feed.Leave(w.subscriber)
	for {
		missed, joined := w.feed.Join(w.subscriber, from)
		var err error
		if !joined {
			if missed, joined, err = w.catchUp(ctx, from); !joined {
				return err
			}
		}
		if on, err := w.emit(ctx, latest(missed)); !on {
			return err
		}
		if from, err = w.receive(ctx); from == nil {
			return err
		}
	}
}

// receive emits the changes that the feed delivers. If the feed drops the watch for being slow, receive returns the
// offsets to resume from. A nil result means that the watch has ended.
func (w *follower) receive(ctx context.Context) (behind changelogs, err error) {
	for behind == nil {
		w.await(ctx)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		d := w.feed.Take(w.subscriber)
		if d.Behind == nil {
			w.complete = time.Now()
		}
		if d.Piled {
			d.Records = latest(d.Records)
		}
		if on, err := w.emit(ctx, d.Records); !on {
			return nil, err
		}
		behind = d.Behind
	}
	return behind, nil
}

// await waits until the feed may have something for the watch.
func (w *follower) await(ctx context.Context) {
	select {
	case <-w.subscriber.Ready():
		return
	default:
	}
	select {
	case <-w.subscriber.Ready():
		w.complete = time.Now() // nothing was missing while it waited
	case <-ctx.Done():
	}
}

// catchUp reads the changelogs with a client of its own until it has joined the feed, or the watch has ended.
func (w *follower) catchUp(ctx context.Context, at changelogs) (missed []*kgo.Record, joined bool, err error) {
	log, err := w.feed.source.openChangelog(at, w.complete)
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
		if on, err := w.emit(ctx, latest(records)); !on {
			return nil, false, err
		}
		missed, joined = w.feed.Join(w.subscriber, at)
	}
	return missed, true, nil
}

// emit passes on the records that change the wanted rows. on is false if the watch must end.
func (w *follower) emit(ctx context.Context, records []*kgo.Record) (on bool, err error) {
	if store, ok := w.feed.source.codec.(*statestore.WindowCore); ok && store.Sliced() {
		return w.emitSlices(ctx, store, records)
	}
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

// latest keeps only the last change of each row, which is all that a slow reader gets.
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

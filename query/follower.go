// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/query/internal/fanout"
)

// A follower is a watch that has given the rows that there were.
type follower struct {
	feed       *feed
	subscriber *fanout.Subscriber
	placeOf    func(record []byte) ([]byte, bool, error)
	each       func(rawChange) (bool, error)
	complete   time.Time // changes that it has not received were written after about this time
}

// follow gives what comes in the changelogs from some offsets on: from the feed, or by itself while it is behind that.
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
		if on, err := w.give(latest(missed)); !on {
			return err
		}
		if from, err = w.receive(ctx); from == nil {
			return err
		}
	}
}

// receive gives what the feed deals. If the feed drops the watch, it returns where to go on. Else the watch has ended.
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
		if on, err := w.give(d.Records); !on {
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
		if on, err := w.give(latest(records)); !on {
			return nil, false, err
		}
		missed, joined = w.feed.Join(w.subscriber, at)
	}
	return missed, true, nil
}

// give gives the changes of the wanted rows among some records.
func (w *follower) give(records []*kgo.Record) (on bool, err error) {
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

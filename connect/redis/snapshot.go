// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"context"
	"fmt"

	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect/internal/rows"
)

// seen returns the name of the Redis set that lists the keys written by the current partition's table snapshot. The set
// also holds a marker (see intact), which is removed if a record is rejected during the snapshot.
func (w *writer) seen() string {
	return reserved + "snapshot:" + w.task.Connector + ":" + w.cursors[w.record.Origin()].field
}

// intact is the set member that marks a snapshot without rejected records. It can't be the key of a row.
const intact = reserved + "intact"

// WatchesRejections implements [connect.RejectionWatcher].
func (*writer) WatchesRejections() {}

// noteRejection notes that a record was rejected. A snapshot in progress will then delete no old keys at its end,
// because the rejected record may have been one of its rows.
func (w *writer) noteRejection() {
	if w.Truncations == "apply" && !w.appends() {
		w.add("SREM", w.seen(), intact)
	}
}

// endSnapshot deletes the keys that earlier records of the partition wrote but the snapshot did not. It is safe to
// repeat after a crash.
func (w *writer) endSnapshot(ctx context.Context, e rows.Event) error {
	if err := w.Flush(ctx); err != nil {
		return err
	}
	complete, err := w.client.SIsMember(ctx, w.seen(), intact).Result()
	switch {
	case err != nil:
	case complete && e.CompletesSnapshot():
		err = w.deleteUnseen(ctx)
	default:
		w.task.Log.Warn("rows of the snapshot were rejected or skipped, so old keys stay until a snapshot is complete", "topic", w.record.Topic)
	}
	if err != nil {
		return fmt.Errorf("end the snapshot of %s: %w", w.record.Topic, err)
	}
	w.add("UNLINK", w.seen())
	return nil
}

func (w *writer) deleteUnseen(ctx context.Context) error {
	for cursor := uint64(0); ; {
		keys, next, err := w.client.SScan(ctx, w.written(), cursor, "", scriptCommands/2).Result()
		if err != nil {
			return err
		}
		pipe, seen := w.client.Pipeline(), make([]*goredis.BoolCmd, len(keys))
		for i, key := range keys {
			seen[i] = pipe.SIsMember(ctx, w.seen(), key)
		}
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
		for i, key := range keys {
			if !seen[i].Val() {
				w.remove([]byte(key))
			}
		}
		if err := w.Flush(ctx); err != nil || next == 0 {
			return err
		}
		cursor = next
	}
}

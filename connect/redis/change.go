// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

// change applies a change event to the Redis string or hash that holds the event's row.
func (w *writer) change(ctx context.Context, e rows.Event) error {
	switch marker := e.Op == change.Truncate || e.Op == change.SnapshotEnd; {
	case marker && w.Truncations == "ignore":
		return nil
	case e.BeginsSnapshot():
		w.add("UNLINK", w.seen())
		w.add("SADD", w.seen(), intact)
		return nil
	case e.Op == change.Truncate:
		return w.truncate(ctx, e)
	case e.Op == change.SnapshotEnd:
		return w.endSnapshot(ctx, e)
	}
	key, err := w.key.fill(&w.parser, w.record)
	switch {
	case err != nil:
		return dataError{err}
	case e.Op == change.Delete:
		w.remove(key)
		return nil
	case e.Op == change.Update && !w.spreads() && w.partial(e):
		if e.After, err = w.merged(ctx, key, e.After); err != nil {
			return err
		}
	}
	if w.Truncations == "apply" {
		if w.add("SADD", w.written(), key); e.Op == change.Read && !e.Debezium {
			w.add("SADD", w.seen(), key)
		}
	}
	if e.Op != change.Update || !w.spreads() {
		w.replace(key, e.After.Append(nil), e.After)
		return nil
	}
	var nulls []any
	for _, f := range e.After {
		if f.Value.Null() {
			nulls = append(nulls, f.Name)
		}
	}
	w.addEach("HSET", key, w.pairs(nil, e.After))
	w.addEach("HDEL", key, nulls)
	w.expire(key)
	return nil
}

func (w *writer) remove(key []byte) {
	if w.add("UNLINK", key); w.Truncations == "apply" {
		w.add("SREM", w.written(), key)
	}
}

// written returns the name of the Redis set that lists the keys written by change events of the current partition.
// Every partition has a copy of a truncation event, and each copy deletes only the keys in its partition's set. So it
// does not matter which partition is ahead, and no unrelated key is deleted.
func (w *writer) written() string {
	return reserved + "keys:" + w.task.Connector + ":" + w.cursors[w.record.Origin()].field + ":" + w.record.Topic
}

// partial reports whether an update leaves columns out.
func (w *writer) partial(e rows.Event) bool {
	if string(e.Columns) != w.columns {
		var columns []struct{}
		_ = json.Unmarshal(e.Columns, &columns) // on an error, no columns are known
		w.columns, w.width = string(e.Columns), len(columns)
	}
	return e.Withheld || len(e.After) < w.width
}

// merged returns the stored row with an update's fields applied. The merge is done here instead of in a Lua script,
// because Lua's JSON library would round numbers.
func (w *writer) merged(ctx context.Context, key []byte, update rows.Row) (rows.Row, error) {
	if err := w.Flush(ctx); err != nil {
		return nil, err
	}
	args := []any{"GET", key}
	if w.Type == "hash" {
		args = []any{"HGET", key, w.ValueField}
	}
	stored, err := w.client.Do(ctx, args...).Text()
	if err != nil && !errors.Is(err, goredis.Nil) && !goredis.HasErrorPrefix(err, "WRONGTYPE") {
		return nil, fmt.Errorf("read %.200q: %w", key, err)
	}
	row, _ := w.parser.Row([]byte(stored)) // a value that is not a row counts as empty
	for _, f := range update {
		if i := slices.IndexFunc(row, func(old rows.Field) bool { return old.Name == f.Name }); i >= 0 {
			row[i] = f
		} else {
			row = append(row, f)
		}
	}
	return row, nil
}

// truncate deletes the keys that the record's partition has written. It works in batches, so that Redis serves other
// clients in between. The stored offset advances only after the last batch.
func (w *writer) truncate(ctx context.Context, e rows.Event) error {
	if e.Debezium {
		if err := w.checkOnlyPartition(ctx); err != nil {
			return err
		}
	}
	for {
		if err := w.Flush(ctx); err != nil {
			return err
		}
		keys, err := w.client.Do(ctx, "SRANDMEMBER", w.written(), scriptCommands).Slice()
		if err != nil {
			return fmt.Errorf("read %s: %w", w.written(), err)
		}
		if len(keys) == 0 {
			w.add("UNLINK", w.seen())
			return nil
		}
		w.add(append([]any{"UNLINK"}, keys...)...)
		w.addEach("SREM", w.written(), keys)
	}
}

func (w *writer) checkOnlyPartition(ctx context.Context) error {
	fields, err := w.client.HKeys(ctx, w.offsetStore.key).Result()
	if err != nil {
		return fmt.Errorf("read %s: %w", w.offsetStore.key, err)
	}
	topic := w.record.Origin().Topic + ":"
	if slices.ContainsFunc(fields, func(f string) bool { return strings.HasPrefix(f, topic) && f != topic+"0" }) {
		return dataError{errors.New("Debezium sends a truncation to one partition, and the topic has several: its position in the other partitions is unknown")}
	}
	return nil
}

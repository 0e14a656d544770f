// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/sys/extsort"
)

// Save writes the output topics to their files. No file is replaced before all are written.
func (j *Job) Save(ctx context.Context, env Env) error {
	counts := make([]int64, len(j.outputs))
	for i, out := range j.outputs {
		if j.timed {
			out.Time = cmp.Or(out.Time, timeColumn)
		}
		out.Time = cmp.Or(out.Time, none)
		var err error
		if counts[i], err = out.save(ctx, env); err != nil {
			return fmt.Errorf("output %s=%s: %w", out.Topic, out.Path, err)
		}
	}
	for i, out := range j.outputs {
		if err := out.draft.publish(); err != nil {
			return fmt.Errorf("output %s=%s: %w", out.Topic, out.Path, err)
		}
		env.Log.Info("wrote an output", "topic", out.Topic, "path", out.Path, "rows", counts[i])
	}
	return nil
}

// save writes the draft, and returns its number of rows.
func (out *output) save(ctx context.Context, env Env) (count int64, err error) {
	sorter := extsort.New(env.Dir, sortMemory)
	defer func() { err = errors.Join(err, sorter.Close()) }()
	var order, entry []byte
	err = consume(ctx, env, out.Topic, func(r record) (err error) {
		if entry, err = out.appendRow(entry[:0], r); err != nil {
			return err
		}
		order = out.appendOrder(order[:0], r, entry)
		switch {
		case out.Rows != "latest": // the order ends with the row
			return sorter.Add(order, binary.AppendUvarint(entry[:0], uint64(len(entry))))
		case r.value == nil:
			return sorter.Add(order, nil)
		}
		return sorter.Add(order, append(entry, '\n'))
	})
	if err != nil {
		return 0, err
	}
	rows := func(visit func([]byte) error) error {
		count = 0
		return out.each(sorter, func(row []byte) error {
			count++
			return cmp.Or(ctx.Err(), visit(row))
		})
	}
	err = out.draft.write(func(w io.Writer) error { return out.write(w, rows) })
	return count, err
}

// each passes the sorted rows to visit.
func (out *output) each(sorter *extsort.Sorter, visit func(row []byte) error) error {
	if out.Rows != "latest" {
		return sorter.Each(func(order, length []byte) error {
			n, _ := binary.Uvarint(length)
			return visit(order[len(order)-int(n):])
		})
	}
	var key, line []byte // line is empty if the key is deleted
	flush := func() error {
		if len(line) == 0 {
			return nil
		}
		return visit(line[:len(line)-1])
	}
	err := sorter.Each(func(next, update []byte) (err error) {
		if !bytes.Equal(next, key) {
			err = flush()
		}
		key, line = append(key[:0], next...), append(line[:0], update...)
		return err
	})
	if err != nil {
		return err
	}
	return flush()
}

// consume passes the committed records of a topic to visit.
func consume(ctx context.Context, env Env, topic string, visit func(record) error) error {
	defer env.Status.Clear()
	client, err := kgo.NewClient(append(slices.Clone(env.Client), kgo.ConsumeTopics(topic), kgo.KeepControlRecords(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	listed, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err = cmp.Or(err, listed.Error()); err != nil {
		return err
	}
	ends := listed[topic]
	maps.DeleteFunc(ends, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for read := 0; len(ends) > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if r.Offset+1 >= ends[r.Partition].Offset {
				delete(ends, r.Partition)
			}
			if r.Attrs.IsControl() {
				continue
			}
			if err := visit(record{r.Key, r.Value, r.Timestamp.UnixMilli()}); err != nil {
				return fmt.Errorf("the record with the key %.60q: %w", r.Key, err)
			}
			read++
		}
		env.Status.Show("writing %s: %d records", topic, read)
	}
	return nil
}

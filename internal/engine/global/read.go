// SPDX-License-Identifier: Apache-2.0

package global

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// update reads all partitions up to their current end offsets.
func (t *Table) update(ctx context.Context) error {
	parts := make([]kafkaio.Partition, len(t.parts))
	for i, p := range t.parts {
		parts[i] = p.Partition
	}
	ends, err := t.cluster.Ends(ctx, parts)
	if err != nil {
		return err
	}
	if err := t.checkLogs(ctx, ends); err != nil {
		return err
	}
	return t.readAll(ctx, slices.DeleteFunc(slices.Clone(t.parts), func(p *partition) bool {
		_, ok := ends[p.Partition]
		return !ok || p.position.Load() >= p.end.Load()
	}))
}

// readAll reads partitions up to their ends, or a little further.
func (t *Table) readAll(ctx context.Context, parts []*partition) error {
	reads := taskstore.ReadAheadQueue{
		Count: len(parts), Offsets: func(i int) int64 { return parts[i].end.Load() - parts[i].position.Load() },
		Open: func(i int) *taskstore.ReadAhead {
			p := parts[i]
			if p.reader == nil {
				p.reader = t.cluster.Read(p.Partition, t.topic().ID, p.position.Load(), math.MaxInt64)
			}
			return taskstore.NewReadAhead(ctx, &boundedReader{reader: p.reader, next: kafkaio.Position{Offset: p.position.Load()}, end: p.end.Load()})
		},
	}
	defer reads.Close()
	for _, p := range parts {
		err := t.read(ctx, p, reads.Next())
		if gone, ok := errors.AsType[*kafkaio.OutOfRangeError](err); ok {
			err = t.restartPartition(ctx, p, gone.Error())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkLogs records the end offsets, and restarts the partitions whose logs have lost records that were already read.
func (t *Table) checkLogs(ctx context.Context, ends map[kafkaio.Partition]kafkaio.Position) error {
	var unsure []*partition
	for _, p := range t.parts {
		if end, ok := ends[p.Partition]; ok {
			p.end.Store(end.Offset)
			if p.position.Load() > end.Offset || end.Epoch != p.checkedEpoch && p.epoch != statestore.NoEpoch {
				unsure = append(unsure, p)
			}
		}
	}
	causes, err := checkAll(ctx, unsure, func(ctx context.Context, p *partition) (string, error) {
		at, end := p.position.Load(), p.end.Load()
		if at > end {
			return fmt.Sprintf("it ends at offset %d, and was read up to %d", end, at), nil
		}
		have := statestore.Header{Changelog: p.Topic, Partition: p.Num, LeaderEpoch: p.epoch, Position: at}
		return taskstore.NewValidator(t.cluster).Diverged(ctx, have)
	})
	for i := 0; i < len(unsure) && err == nil; i++ {
		p := unsure[i]
		if p.checkedEpoch = ends[p.Partition].Epoch; causes[i] != "" {
			err = t.restartPartition(ctx, p, causes[i])
		}
	}
	return err
}

// restartPartition rewinds a partition to the start of its log. Rows whose records the log has lost remain until the
// next start of the process, which rebuilds the stores.
func (t *Table) restartPartition(ctx context.Context, p *partition, cause string) error {
	ranges, err := t.cluster.Ranges(ctx, []kafkaio.Partition{p.Partition})
	if err != nil {
		return err
	}
	t.log.Warn("a partition of a global table is read again from the start of its log", "topic", p.Topic, "partition", p.Num, "cause", cause)
	p.position.Store(ranges[p.Partition].Start)
	p.reader, p.epoch, p.truncated, t.dirty = nil, statestore.NoEpoch, true, true
	return nil
}

// read applies the records of r to the stores, and closes r. After an error, the caller must either rewind the
// partition with restartPartition or stop reading it.
func (t *Table) read(ctx context.Context, p *partition, r *taskstore.ReadAhead) error {
	defer r.Close()
	for end := p.end.Load(); p.position.Load() < end; {
		recs, next, err := r.Next(ctx)
		if err != nil {
			return err
		}
		if err := t.awaitSchemas(ctx, recs); err != nil {
			return err
		}
		if len(recs) > 0 {
			if !t.topic().HasID() {
				p.last = kafkaio.WitnessOf(&recs[len(recs)-1])
				t.env.Witness(p.Partition, p.last)
			}
			err := t.apply(recs)
			if err == nil {
				err = t.awaitDeadLetters(ctx)
			}
			if err != nil {
				return fmt.Errorf("partition %d: %w", p.Num, err)
			}
		}
		p.end.Store(max(end, next.Offset))
		p.position.Store(next.Offset)
		if next.Epoch >= 0 {
			p.epoch = next.Epoch
		}
		t.dirty = true
		if t.unflushed() >= t.env.Stores.FlushBytes {
			if err := t.Checkpoint(); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitSchemas waits until the schemas of a batch are fetched.
func (t *Table) awaitSchemas(ctx context.Context, batch []plan.Raw) error {
	for !t.sub.SchemasReady(t.sub.Name, batch) {
		if err := backoff.Sleep(ctx, schemaRetry); err != nil {
			return err
		}
	}
	return nil
}

// A boundedReader stops after the chunk that reaches end, so that read-ahead consumes no records that the next round
// needs.
type boundedReader struct {
	reader kafkaio.Reader
	next   kafkaio.Position
	end    int64
}

// Next implements [kafkaio.Reader].
func (b *boundedReader) Next(ctx context.Context) (recs []plan.Raw, _ kafkaio.Position, err error) {
	if b.next.Offset >= b.end {
		return nil, b.next, io.EOF
	}
	recs, b.next, err = b.reader.Next(ctx)
	return recs, b.next, err
}

// checksAtOnce is how many logs are checked concurrently. Each check takes a few round trips.
const checksAtOnce = 16

// checkAll calls the function check for several logs concurrently. It returns each log's cause, which says why the log
// no longer matches the stores or is "", and the first error.
func checkAll[L any](ctx context.Context, logs []L, check func(context.Context, L) (cause string, err error)) ([]string, error) {
	causes := make([]string, len(logs))
	return causes, parallel.UntilError(ctx, len(logs), checksAtOnce, func(ctx context.Context, i int) (err error) {
		causes[i], err = check(ctx, logs[i])
		return err
	})
}

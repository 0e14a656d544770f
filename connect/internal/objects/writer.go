// SPDX-License-Identifier: Apache-2.0

package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/internal/encoding/formats"
)

const (
	maxConcurrent = 4   // partitions that a task encodes and uploads concurrently
	maxObjects    = 256 // objects that a partition buffers before it commits
)

// A writer is the [connect.Writer] for one run of a sink task. It collects records into objects, which are files held
// in memory, and writes them to the store when a partition commits.
type writer struct {
	fileopt.Layout
	task       *connect.Task
	store      Store
	prefix     string // prefix of all keys
	partitions map[connect.Partition]*partition
	shaper     shaper
	schemas    fileopt.Schemas   // nil for JSON lines
	prefixes   map[string]string // by topic; see labelPrefix
	members    formats.Members
	held       int // bytes of memory in all buffered objects
}

// A partition holds the buffered objects of a Kafka partition, until its next commit.
type partition struct {
	*ledger
	objects []*object
	open    map[folder]*object
	end     int64 // the offset after the last record, or 0 if there was none since the last commit
	held    int
}

// NewWriter returns a writer that implements [connect.Resumer]. Closing the writer closes the store. The keys of all
// objects that it writes begin with prefix. It writes JSON lines if parquet is nil.
func NewWriter(task *connect.Task, store Store, prefix string, o fileopt.Layout, parquet fileopt.Parquet) connect.Writer {
	w := &writer{
		Layout: o, task: task, store: store, prefix: prefix, partitions: map[connect.Partition]*partition{},
		prefixes: map[string]string{}, shaper: shaper{table: parquet != nil, metadata: o.Metadata},
	}
	if parquet != nil {
		w.schemas = parquet.NewSchemas()
	}
	return w
}

// Resume implements [connect.Resumer].
func (w *writer) Resume(ctx context.Context, gained []connect.Partition) (map[connect.Partition]int64, error) {
	ledgers, err := w.newLedgers(ctx, gained)
	if err != nil {
		return nil, err
	}
	if err := each(ledgers, func(l *ledger) error { return l.take(ctx, func(*state) {}) }); err != nil {
		return nil, err
	}
	offsets := map[connect.Partition]int64{}
	for _, l := range ledgers {
		if old := w.partitions[l.id]; old != nil {
			w.held -= old.held
		}
		w.partitions[l.id] = &partition{ledger: l, open: map[folder]*object{}}
		if l.Next >= 0 {
			offsets[l.id] = l.Next
		}
		if err := w.restore(l); err != nil {
			return nil, fmt.Errorf("read %s: %w", w.store.URL(l.key()), err)
		}
	}
	return offsets, nil
}

// restore adopts the directory-name prefixes and inferred schemas that earlier tasks stored in a partition's ledger,
// the small object that records the partition's progress.
func (w *writer) restore(l *ledger) error {
	for topic, prefix := range l.Prefixes {
		w.prefixes[topic] = max(w.prefixes[topic], prefix)
	}
	for topic, columns := range l.Schemas {
		if w.schemas == nil {
			break
		}
		if err := w.schemas.Restore(topic, columns); err != nil {
			return err
		}
	}
	return nil
}

// Move implements [connect.Resumer].
func (w *writer) Move(ctx context.Context, offsets map[connect.Partition]int64) error {
	ledgers, err := w.newLedgers(ctx, slices.Collect(maps.Keys(offsets)))
	if err != nil {
		return err
	}
	return each(ledgers, func(l *ledger) error { return l.take(ctx, func(s *state) { s.moveTo(offsets[l.id]) }) })
}

// Write implements [connect.Writer].
func (w *writer) Write(ctx context.Context, records []connect.Record) error {
	var p *partition
	for i := range records {
		r := &records[i]
		if id := r.Origin(); p == nil || p.id != id {
			if p = w.partitions[id]; p == nil {
				return fmt.Errorf("partition %d of %s is written before it is resumed", id.Number, id.Topic)
			}
		}
		full, err := w.add(p, r)
		if err != nil {
			err = w.task.Reject(*r, err)
		}
		if p.end = r.Offset + 1; err == nil && full {
			err = w.commit(ctx, p)
		}
		for err == nil && w.held > w.Buffer {
			err = w.commit(ctx, w.largest())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add puts a record into its object, and reports whether the partition must commit.
func (w *writer) add(p *partition, r *connect.Record) (full bool, _ error) {
	row, declared, err := w.shaper.shape(r)
	if err != nil || row == nil {
		return false, err
	}
	var schema fileopt.Schema
	if w.shaper.table {
		if schema, err = w.schemas.Fit(r.Topic, declared, row); err != nil {
			return false, err
		}
	}
	in := folderOf(r, w.Folders)
	o := p.open[in]
	if o == nil || o.schema != schema {
		if r.Topic == "." || r.Topic == ".." || r.Topic == stateFolder {
			return false, fmt.Errorf("the topic %q can't be a directory name", r.Topic)
		}
		o = &object{folder: in, first: r.Offset, schema: schema}
		p.open[in], p.objects = o, append(p.objects, o)
	}
	w.avoidFields(r.Topic, row)
	grown := o.add(row)
	p.held, w.held = p.held+grown, w.held+grown
	return o.size >= w.Bytes || o.count == w.Records || len(p.objects) >= maxObjects, nil
}

func (w *writer) largest() *partition {
	return slices.MaxFunc(slices.Collect(maps.Values(w.partitions)), func(a, b *partition) int { return cmp.Compare(a.held, b.held) })
}

// Flush implements [connect.Writer].
func (w *writer) Flush(ctx context.Context) error {
	return w.commit(ctx, slices.Collect(maps.Values(w.partitions))...)
}

func (w *writer) commit(ctx context.Context, partitions ...*partition) error {
	partitions = slices.DeleteFunc(partitions, func(p *partition) bool { return p.end == 0 })
	err := each(partitions, func(p *partition) error { return w.upload(ctx, p) })
	for _, p := range partitions {
		w.held -= p.held
		p.objects, p.held, p.end = nil, 0, 0
		clear(p.open)
	}
	return err
}

func (w *writer) upload(ctx context.Context, p *partition) error {
	var staged []move
	for _, o := range p.objects {
		content, err := o.encode(w.Compression)
		if err != nil {
			return fmt.Errorf("encode %s from offset %d: %w", o.topic, o.first, err)
		}
		ending, contentType := w.ending()
		m, err := p.stage(ctx, o.first, content, contentType)
		if err != nil {
			return err
		}
		m.To = w.prefix + o.path(w.Folders, w.prefixes[o.topic], p.id, p.Generation) + ending
		staged = append(staged, m)
		p.note(o)
	}
	return p.commit(ctx, p.end, staged)
}

func (w *writer) ending() (ending, contentType string) {
	switch {
	case w.schemas != nil:
		return ".parquet", "application/vnd.apache.parquet"
	case w.Compression == "gzip":
		return ".jsonl.gz", "application/gzip"
	}
	return ".jsonl", "application/x-ndjson"
}

// Close implements [connect.Writer].
func (w *writer) Close() error {
	w.partitions = nil
	w.store.Close()
	return nil
}

// each calls the function do for all items, with at most maxConcurrent calls in flight. It starts no new call after an
// error.
func each[T any](items []T, do func(T) error) error {
	var wg sync.WaitGroup
	results := make(chan error, maxConcurrent) // one slot per call in flight
	var errs []error
	for i, item := range items {
		if i >= maxConcurrent {
			if err := <-results; err != nil {
				errs = append(errs, err)
				break
			}
		}
		wg.Go(func() { results <- do(item) })
	}
	wg.Wait()
	for len(results) > 0 {
		errs = append(errs, <-results)
	}
	return errors.Join(errs...)
}

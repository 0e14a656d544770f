// SPDX-License-Identifier: Apache-2.0

package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/connect/internal/objects"
	"github.com/millrace/millrace/internal/encoding/formats"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// Layout holds the options for compression, directories and file rotation. See [fileopt.Layout] for its fields.
type Layout = fileopt.Layout

// Parquet encodes Parquet files. The type Format of package connect/s3/parquet implements it.
type Parquet = fileopt.Parquet

// A Sink writes each record's value exactly once. It appends to one file, or fills a directory with immutable files.
// All its tasks must see the same file system.
type Sink struct {
	Path      string   `connect:"path,required" alias:"file" doc:"The file to create or append to. With a trailing slash, or for Parquet, a directory."`
	Format    string   `connect:"format" default:"auto" oneof:"auto,lines,csv,jsonl,parquet" doc:"The format; auto uses the file extension, or jsonl for a directory."`
	Columns   []string `connect:"csv.columns" doc:"The fields to write. Default: all fields of the first records."`
	Separator string   `connect:"csv.separator" doc:"One character, or tab. Default: the existing file's separator, a tab for .tsv, or a comma."`
	Formulas  bool     `connect:"csv.formulas" doc:"Write text such as =1+1 as it is, without the apostrophe that keeps a spreadsheet from running it."`
	Layout

	// Parquet is required for the format "parquet".
	Parquet Parquet

	disk vfs.FS // nil means the real file system
}

func (s Sink) toFolder() bool {
	return s.Format == "parquet" || s.Path != "" && os.IsPathSeparator(s.Path[len(s.Path)-1])
}

func (s Sink) gzipped() bool { return strings.EqualFold(filepath.Ext(s.Path), ".gz") }

// Check validates the options.
func (s Sink) Check() error {
	if s.toFolder() {
		return s.checkFolder()
	}
	defaults, _ := connect.Complete(Layout{}) // the defaults are valid
	layout, ending := s.Layout, strings.ToLower(filepath.Ext(s.Path))
	layout.Compression = ""
	switch {
	case ending == ".parquet":
		return errors.New("path: a Parquet file can't be appended to: name a directory, and set format=parquet")
	case slices.Contains([]string{".zst", ".zip", ".xlsx", ".xls"}, ending):
		return fmt.Errorf("path: the sink writes lines, CSV or JSON lines, plain or as .gz, and no %s", ending)
	case s.Compression != "" && s.Compression != map[bool]string{false: "none", true: "gzip"}[s.gzipped()]:
		return errors.New("compression: a single file is gzip-compressed if its name ends in .gz, and otherwise uncompressed")
	case layout != defaults && layout != (Layout{}):
		return errors.New("folders, metadata, rotate.* and buffer.bytes apply only to a directory: end path with a slash")
	}
	_, err := formats.ParseSeparator(s.Separator)
	return err
}

func (s Sink) checkFolder() error {
	switch {
	case s.Format == formats.Lines || s.Format == formats.CSV || len(s.Columns) > 0 || s.Separator != "" || s.Formulas:
		return errors.New("path: a directory takes only JSON lines or Parquet: name a file for lines and CSV")
	case s.Format == "parquet" && s.Parquet == nil:
		return errors.New("format: this program has no Parquet support: pass parquet.Format of the package connect/s3/parquet to Sink.Parquet or to PluginsWith")
	}
	return objects.Check(s.Format, s.Layout)
}

// FlushInterval returns the default flush interval. For a directory it is the Layout's Interval, because a flush is
// what closes the open files. For a single file it is 0, which selects the worker's default.
func (s Sink) FlushInterval() time.Duration {
	if s.toFolder() {
		return s.Interval
	}
	return 0
}

// Open implements [connect.SinkConnector].
func (s Sink) Open(ctx context.Context, task *connect.Task) (connect.Writer, error) {
	path, err := filepath.Abs(s.Path)
	if err != nil {
		return nil, fmt.Errorf("path: %w", err)
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target // so that all paths to a file share one lock
	}
	if s.disk == nil {
		s.disk = vfs.OS{}
	}
	if s.toFolder() {
		folder, err := newStore(s.disk, path)
		if err != nil {
			return nil, err
		}
		if s.Format != "parquet" {
			s.Parquet = nil
		}
		return objects.NewWriter(task, folder, "", s.Layout, s.Parquet), nil
	}
	if info, err := s.disk.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("path: %s is a directory, a pipe or a device: name a file, or end a directory with a slash", s.Path)
	}
	if err := s.disk.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	w := &writer{Sink: s, task: task, path: path, format: formats.Of(s.Format, path), topicIDs: map[string]string{}}
	return w, w.withLock(ctx, func(*lockedFile) error { return nil })
}

// heldBytes is how much a task buffers before it appends without waiting for a flush.
const heldBytes = 16 << 20

// A writer appends to a single file. It buffers records until a flush, which locks the file and skips the records that
// the file already has. So a task that has lost a partition cannot write duplicates.
type writer struct {
	Sink
	task     *connect.Task
	path     string
	format   string
	topicIDs map[string]string
	held     []connect.Record
	size     int
	text     []byte
}

// Write implements [connect.Writer].
func (w *writer) Write(ctx context.Context, records []connect.Record) error {
	const overhead = 128 // memory per record, besides its key and value
	w.held = append(w.held, records...)
	for i := range records {
		w.size += len(records[i].Key) + len(records[i].Value) + overhead
	}
	if w.size < heldBytes {
		return nil
	}
	return w.Flush(ctx)
}

// Flush implements [connect.Writer].
func (w *writer) Flush(ctx context.Context) error {
	if len(w.held) == 0 {
		return nil
	}
	err := w.withLock(ctx, func(t *lockedFile) error {
		records, next := w.unwritten(t)
		if len(records) == 0 {
			return nil
		}
		if err := w.encode(t, records); err != nil {
			return err
		}
		return t.append(w.text, func() {
			for p, offset := range next {
				t.ledger.set(w.task.Connector, p, w.topicIDs[p.Topic], offset)
			}
		})
	})
	clear(w.held)
	w.held, w.size = w.held[:0], 0
	return err
}

// unwritten returns the buffered records that are not in the file yet, and the next offset of each partition.
func (w *writer) unwritten(t *lockedFile) (records []connect.Record, next map[connect.Partition]int64) {
	records, next = w.held[:0], map[connect.Partition]int64{}
	for rest := w.held; len(rest) > 0; {
		p := rest[0].Origin()
		written, _ := t.ledger.get(w.task.Connector, p, w.topicIDs[p.Topic])
		end := written
		for ; len(rest) > 0 && rest[0].Origin() == p; rest = rest[1:] {
			if rest[0].Offset >= written {
				records, end = append(records, rest[0]), rest[0].Offset+1
			}
		}
		next[p] = max(next[p], end)
	}
	return records, next
}

func (w *writer) encode(t *lockedFile, records []connect.Record) (err error) {
	var csv *formats.CSVWriter
	if w.text = w.text[:0]; w.format == formats.CSV {
		if csv, err = w.beginCSV(t, records); err != nil {
			return fmt.Errorf("%s: %w", w.path, err)
		}
	}
	for _, r := range records {
		switch {
		case w.format == formats.Lines:
			w.text = formats.AppendLine(w.text, r.Value)
		case csv == nil:
			if w.text, err = formats.AppendJSON(w.text, r.Value); err == nil {
				w.text = append(w.text, '\n')
			}
		case r.Value != nil:
			w.text, err = csv.AppendRow(w.text, r.Value)
		}
		if err != nil {
			if err = w.task.Reject(r, fmt.Errorf("write %s: %w", w.path, err)); err != nil {
				return err
			}
		}
	}
	return nil
}

// beginCSV returns a CSV writer with the columns of the file's header. If the file is empty, beginCSV chooses the
// columns and puts a header into w.text.
func (w *writer) beginCSV(t *lockedFile, records []connect.Record) (*formats.CSVWriter, error) {
	csv := &formats.CSVWriter{Formulas: w.Formulas, Choose: len(w.Columns) > 0}
	csv.Separator, _ = formats.ParseSeparator(w.Separator) // Check has validated it
	if t.size > 0 {
		head, err := t.head(headerBytes)
		if err := errors.Join(err, csv.AddHeader(head)); err != nil {
			return nil, err
		}
		if csv.Choose && !slices.Equal(csv.Columns(), w.Columns) {
			return nil, fmt.Errorf("its header %q differs from csv.columns: write to a new file", csv.Columns())
		}
		return csv, nil
	}
	if filepath.Ext(strings.TrimSuffix(strings.ToLower(w.path), ".gz")) == ".tsv" {
		csv.Separator = cmp.Or(csv.Separator, '\t')
	}
	csv.Separator = cmp.Or(csv.Separator, ',')
	for _, name := range w.Columns {
		csv.AddColumn(name)
	}
	for i := 0; i < len(records) && !csv.Choose; i++ {
		csv.AddFields(records[i].Value)
	}
	if len(csv.Columns()) > 0 {
		w.text = csv.AppendHeader(w.text)
	}
	return csv, nil
}

const headerBytes = 1 << 20

// Resume implements [connect.Resumer].
func (w *writer) Resume(ctx context.Context, gained []connect.Partition) (map[connect.Partition]int64, error) {
	if err := w.noteIDs(ctx, gained); err != nil {
		return nil, err
	}
	offsets := map[connect.Partition]int64{}
	return offsets, w.withLock(ctx, func(t *lockedFile) error {
		for _, p := range gained {
			if offset, ok := t.ledger.get(w.task.Connector, p, w.topicIDs[p.Topic]); ok {
				offsets[p] = offset
			}
		}
		if len(offsets) > 0 && t.size == 0 {
			w.task.Log.Info("the file is empty, and gets only the records that follow those written before", "file", w.path)
		}
		// Sync the directory: a killed process may have replaced the file of offsets without syncing.
		return w.disk.SyncDir(filepath.Dir(w.path))
	})
}

// Move implements [connect.Resumer].
func (w *writer) Move(ctx context.Context, offsets map[connect.Partition]int64) error {
	if err := w.noteIDs(ctx, slices.Collect(maps.Keys(offsets))); err != nil {
		return err
	}
	return w.withLock(ctx, func(t *lockedFile) error {
		for p, offset := range offsets {
			t.ledger.set(w.task.Connector, p, w.topicIDs[p.Topic], offset)
		}
		return t.save()
	})
}

func (w *writer) noteIDs(ctx context.Context, partitions []connect.Partition) (err error) {
	asked := map[string]bool{}
	for _, p := range partitions {
		if w.task.TopicID == nil || asked[p.Topic] {
			continue
		}
		asked[p.Topic] = true
		if w.topicIDs[p.Topic], err = w.task.TopicID(ctx, p.Topic); err != nil {
			return err
		}
	}
	return nil
}

// Close implements [connect.Writer].
func (w *writer) Close() error {
	w.held = nil
	return nil
}

// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/processor"
)

// A Record is a record that a source sends to a topic, or that a sink receives from one.
type Record struct {
	Topic      string  // from a source, "" means the connector's "topic" option
	Partition  int32   // set for a sink; a source's record is partitioned by its key, unless Partition is [Everywhere]
	Offset     int64   // set for a sink
	Key, Value []byte  // nil means null
	Headers    Headers // must not be modified in place
	Timestamp  int64   // ms since the Unix epoch; from a source, 0 means the current time
	// OriginalTopic is the topic that a sink's record was read from, if a transform has changed Topic.
	OriginalTopic string
	// Rejected marks a placeholder for a record that a converter or transform rejected. See [RejectionWatcher].
	Rejected bool
	// Event is the original change event, if a transform has replaced events with their rows and deletions with
	// tombstones. With it, a later filter can delete a row that no longer matches. Event is not written anywhere.
	Event []byte
	// OriginalValue is the value before the first transform or converter. It is set only while the transforms and
	// converters run.
	OriginalValue []byte
}

// Origin returns the partition that a sink's record was read from, and to which its Offset refers.
func (r *Record) Origin() Partition { return Partition{cmp.Or(r.OriginalTopic, r.Topic), r.Partition} }

// Everywhere is a special Partition for a source's [Record]. It sends the record to every partition of its topic.
const Everywhere int32 = -1

// A Header is one header of a record. A nil Value means null.
type Header = processor.Header

// Headers are the headers of a record, in order.
type Headers = processor.Headers

// A SourceConnector reads from an external system.
type SourceConnector interface {
	// Read sends a task's records to out until ctx ends, starting at the positions stored in out. Returning nil before
	// ctx ends means that the source is exhausted: the worker commits all sent records and ends the task. After an
	// error, the worker discards everything since the last commit and calls Read again.
	Read(ctx context.Context, task *Task, out Output) error
}

// A Follower is a [SourceConnector] that may never be exhausted, such as a followed file or a database's log. A program
// that runs to the end of its input first waits until all other attached sources are exhausted.
type Follower interface {
	// Follows reports whether Read keeps waiting for new data.
	Follows() bool
}

// An Output receives the records of a source. Only the goroutine that runs Read may use it. If one of its methods
// returns an error, Read must return.
type Output interface {
	// Position unmarshals the committed JSON position of a [Part]. The argument into must be a pointer. Position
	// reports whether the part has a position.
	Position(part Part, into any) (bool, error)
	// Send adds a record to the open transaction. It does not retain r's bytes.
	Send(r Record) error
	// Mark records the position that a part has reached with the records sent so far. The position must encode as a
	// JSON object; nil deletes the part's position. If the open transaction is at least 100 ms old, Mark also commits
	// it. Call Mark only at points from which the source can resume after a restart, and at least every 30 seconds
	// while sending records. A call costs about a microsecond.
	Mark(part Part, position any) error
	// Commit returns once all sent records and marked positions are durable. A source calls Commit before waiting for
	// more data. A source that has positions must call Mark directly before Commit. With nothing to commit, Commit
	// returns at once.
	Commit() error
}

// A RejectionCounter is an [Output] that counts the records that did not reach their topics although Send returned nil.
// The Output of a [Worker] implements it.
type RejectionCounter interface {
	// Rejections returns a number that grows with each rejected record.
	Rejections() int64
}

// A Part identifies a unit of a source that has its own position, such as a file or a replication slot. Kafka Connect
// calls it a source partition. It is a JSON object with sorted keys.
type Part string

// PartOf returns a Part with a single field, as in PartOf("filename", path).
func PartOf(field, value string) Part {
	text, _ := json.Marshal(map[string]string{field: value}) // strings always encode
	return Part(text)
}

// A SinkConnector writes to an external system.
type SinkConnector interface {
	// Open returns the Writer of a task. ctx bounds only this call. After any error from the Writer, the worker closes
	// it, calls Open again, and redelivers the records since the last Flush.
	Open(ctx context.Context, task *Task) (Writer, error)
}

// A Writer receives the records of one sink task. Its methods are never called concurrently.
type Writer interface {
	// Write receives records, in order within each partition, and may buffer them until Flush. It may retain their
	// keys, values and headers, but not the slice.
	Write(ctx context.Context, records []Record) error
	// Flush returns once all written records are durable. The worker then commits the group's offsets. It calls Flush
	// every "offset.flush.interval.ms" if records were written, and before a partition is revoked from the task.
	Flush(ctx context.Context) error
	// Close discards unflushed records.
	Close() error
}

// A Resumer is a [Writer] that stores offsets in the target system together with the data, so that each record takes
// effect exactly once. A task that has lost a partition may still be writing, so the target must fence that task.
type Resumer interface {
	// Resume is called before the first record of newly assigned partitions. It returns the offset of the next record
	// for each partition that the target knows. The other partitions resume from the group's offsets.
	Resume(ctx context.Context, gained []Partition) (map[Partition]int64, error)
	// Move sets the offsets in the target when a user changes the offsets of the stopped connector. A value of -1
	// deletes the partition's offset.
	Move(ctx context.Context, offsets map[Partition]int64) error
}

// A Stamper is a [Writer] that stores no offsets in its target, but can detect that the target was replaced. A stamp is
// a short string that identifies where a partition's records are stored. It is committed with the group's offset.
type Stamper interface {
	// Stamp updates the map of stamps in place, and returns the partitions whose target was deleted or replaced. An
	// empty string means that a partition has no stamp. The worker calls Stamp for newly assigned partitions, and after
	// each Flush, before it commits the offsets.
	Stamp(ctx context.Context, stamps map[Partition]string) (lost []Partition, err error)
}

// A RejectionWatcher is a [Writer] that needs to know where records are missing, for example among the rows of a
// snapshot. For each record that a converter or transform rejected, Write receives a placeholder with Rejected set and
// without a key or value.
type RejectionWatcher interface {
	// WatchesRejections only marks the type. It is never called.
	WatchesRejections()
}

// A Partition is a partition of a topic.
type Partition struct {
	Topic  string
	Number int32
}

// A Task is one unit of a connector's work.
type Task struct {
	Connector    string // the connector's name
	Index, Count int    // this task's number, from 0, and the connector's number of tasks
	Log          *slog.Logger
	// Reject reports a record that the connector will never be able to read or write. If the connector tolerates
	// errors, Reject writes the record to the dead-letter topic, if there is one, and returns nil; the caller skips the
	// record. Otherwise Reject returns an error, which the caller must return. Call it on the task's goroutine. It does
	// not retain r's bytes.
	Reject func(r Record, cause error) error
	// RejectAsync is like Reject, but does not wait for the dead letter to be written. It is meant for a [Resumer] that
	// may reject many records at a time. The returned function await waits for this dead letter and all earlier ones,
	// and must return nil before the target commits an offset past the record.
	//
	// If the task is stopping, RejectAsync rejects nothing and returns an error, which the caller must return; the next
	// run receives the record again. RejectAsync is nil for a source, and may be nil outside of a [Worker].
	RejectAsync func(r Record, cause error) (await func() error, err error)
	// TopicID returns a string that changes when a topic is deleted and recreated, or "" if the cluster has no topic
	// ids. A [Resumer] uses it to detect that its offsets are invalid. Without topic ids, the worker detects a
	// recreated topic itself and calls Move.
	TopicID func(ctx context.Context, topic string) (string, error)
}

// Owns reports whether this task should read a part of the source. Exactly one task owns each part.
func (t *Task) Owns(part Part) bool {
	return t.Count <= 1 || xxhash.Sum64String(string(part))%uint64(t.Count) == uint64(t.Index)
}

// A Step modifies a record, or drops it by returning false. It must not write into the record's byte slices or headers.
// It may replace them with new ones, which it must not reuse. An error rejects the record, unless the error is
// [ErrUnavailable].
type Step func(r *Record) (keep bool, err error)

// A Transform changes records between a connector and its topics.
type Transform interface {
	// Step returns the transform's function. It is called once per run of a task, and once to validate the options.
	Step() (Step, error)
}

// A Predicate chooses the records that a transform applies to.
type Predicate interface {
	// Test returns the predicate's function. It is called once per run of a task, and once to validate the options.
	Test() (func(r *Record) bool, error)
}

// A Converter translates between a topic's format and the JSON or text that connectors use. Its methods are called once
// per run of a task, with the task's context, and once to validate the options. They must not block. A nil Step leaves
// records unchanged.
type Converter interface {
	// Decoder returns the Step that decodes a sink's keys if key is true, and its values otherwise.
	Decoder(ctx context.Context, key bool) (Step, error)
	// Encoder returns the Step that encodes a source's keys or values.
	Encoder(ctx context.Context, key bool) (Step, error)
}

// ErrUnavailable marks an error of a [Step] that the record did not cause. The task restarts, and no record is
// rejected.
var ErrUnavailable = errors.New("unavailable")

// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/table"
)

// ErrBufferFull is wrapped by the error that stops processing when the buffer of [KTable.Suppress] is full and may not
// emit early.
var ErrBufferFull = table.ErrBufferFull

// A Suppression defines how long [KTable.Suppress] holds changes back. It matches Suppressed of Kafka Streams
// (KIP-328).
type Suppression struct{ rule table.Suppression }

// UntilWindowCloses emits only the final result of each window. A time window closes when stream time passes its end by
// the grace period, and a session when stream time passes its end by the gap plus the grace period. The table must have
// one of the two. A full buffer stops processing with [ErrBufferFull], because an early result might not be final.
func UntilWindowCloses() Suppression {
	return Suppression{table.Suppression{UntilClose: true, Fail: true}}
}

// UntilTimeLimit holds the changes of a row back until stream time has passed the first change by the given duration.
// It then emits the latest change. A limit of 0 holds nothing back.
func UntilTimeLimit(limit time.Duration) Suppression {
	return Suppression{table.Suppression{Limit: limit}}
}

// MaxRecords limits the number of rows in the buffer. Beyond the limit, the oldest rows are emitted early. Default: 0,
// no limit.
func (s Suppression) MaxRecords(rows int) Suppression {
	s.rule.Records = rows
	return s
}

// MaxBytes limits the size of the encoded keys and values in the buffer. Beyond the limit, the oldest rows are emitted
// early. Default: 0, no limit.
func (s Suppression) MaxBytes(bytes int64) Suppression {
	s.rule.Bytes = bytes
	return s
}

// FailWhenFull makes a full buffer stop processing with [ErrBufferFull]. Default: [UntilTimeLimit] emits early, and
// [UntilWindowCloses] always fails.
func (s Suppression) FailWhenFull() Suppression {
	s.rule.Fail = true
	return s
}

// Suppress returns a table that holds changes back and then emits only the latest change of each row. They wait in a
// store of that name, with a changelog. An emitted row has the timestamp and the headers of its last change. Its old
// value is the value that was emitted before; Kafka Streams uses the value before the last change instead.
//
// Deletions are emitted too, except with [UntilWindowCloses], where there is no earlier result to delete.
//
// S is always Suppression. It is a type parameter so that only programs that call Suppress compile it.
func (t *KTable[K, V]) Suppress[S interface{ Suppression }](name string, until S) *KTable[K, V] {
	return (*KTable[K, V])(table.Suppress[K, V]((*table.Table)(t), name, Suppression(until).rule))
}

// EmitEvery returns a table that emits the latest value of each changed row once per interval. Use it to show the
// results of open windows without emitting one for each record.
//
//	sales.GroupByKey().Windowed(window.Days(berlin)).Count("per-day").
//		EmitEvery("per-day-unsent", 10*time.Second).To(Today)
//
// The interval must be a whole number of milliseconds. It is wall-clock time, aligned to the Unix epoch, so the last
// change is emitted even if no record follows. A time window emits its pending result as soon as it closes. A session
// waits for the interval, so that it is emitted together with the deletions of the sessions that it replaces.
//
// Pending changes wait in a store of that name, with a changelog. The old value of a change is the value that was
// emitted before. Joins see the emitted rows; queries see the rows of t.
//
// D is always time.Duration. It is a type parameter so that only programs that call EmitEvery compile it.
func (t *KTable[K, V]) EmitEvery[D interface{ time.Duration }](name string, interval D) *KTable[K, V] {
	return (*KTable[K, V])(table.EmitEvery[K, V]((*table.Table)(t), name, time.Duration(interval)))
}

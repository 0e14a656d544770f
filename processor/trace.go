// SPDX-License-Identifier: Apache-2.0

package processor

import "github.com/millrace/millrace/processor/observe"

// A Trace follows records through an application, see [Config.Trace]. The module github.com/millrace/millrace/otel
// provides one that creates OpenTelemetry spans.
//
// A task calls the Trace before it decodes a record. The Trace returns the headers that the record continues with:
// r.Headers, or a copy with the context of a span. Operators see these headers, and results and dead letters carry
// them.
//
// The Trace may also return the function ended. The task calls it once all operators have processed the record, and the
// stream-time timers that the record triggered have fired. err is the failure that stopped the task, or else the
// record's last failure that a policy skipped. ended also gets an error if the task leaves the instance while the
// record waits for an asynchronous call or for a large set of results to be emitted.
//
// After a repartition topic, another task traces the record anew. A Trace does not learn if the brokers later reject a
// result, and does not see the records of global tables. Workers call a Trace concurrently and wait for it, so it must
// be fast for records that need no span. It must not panic.
type Trace = func(r Taken) (headers []Header, ended func(err error))

// Taken is an input record as a [Trace] sees it. Its fields are Application, Task, Topic, Partition, Offset, Timestamp,
// and the read-only Key, Value and Headers.
type Taken = observe.Taken

// SPDX-License-Identifier: Apache-2.0

package processor

import "github.com/millrace/millrace/internal/engine/task"

// A Trace follows records through an application, see [Config.Trace]. Module
// github.com/millrace/millrace/otel has one that makes OpenTelemetry spans.
//
// It is called when a task begins with a record, before the record is decoded, and returns the
// headers that the record goes on with: r.Headers, or a copy with the context of a span. Steps see
// them, and results and dead letters carry them. If ended is not nil, it is called when all steps of
// the task have processed the record, with the timers by stream time that the record made due. err is
// the failure that ended the task, or the last one at the record that a policy went on without. If the task
// leaves the instance while the record waits for a call or for portions, ended gets an error that says so.
//
// The path behind a repartition topic belongs to another task, which begins with the record anew. What
// brokers refuse later is not told. Records of global tables are not traced. Workers call a Trace concurrently, and records wait for it:
// it must be fast for records that need no span, and must not panic.
type Trace = task.Trace

// Taken is a record that a task takes from a topic, as a [Trace] sees it.
type Taken = task.Taken

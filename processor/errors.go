// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/takeover"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/processor/observe"
)

// ErrFenced reports that another instance has joined the group with the same Config.InstanceID.
var ErrFenced = kafkaio.ErrFenced

// ErrInUse reports that another process uses the same state directory.
var ErrInUse = engine.ErrInUse

// ErrNotCommitted reports that a source has no committed offset, although it is configured to start only at one.
var ErrNotCommitted = engine.ErrNotCommitted

// ErrInputDeleted reports that records of a source topic were deleted before the application read them. See
// Config.SkipDeletedInput.
var ErrInputDeleted = engine.ErrInputDeleted

// ErrExpiredResult reports that a result is older than the retention of its topic, on a cluster that would delete it at
// once. See Config.WriteExpiredResults.
var ErrExpiredResult = task.ErrExpiredResult

// ErrFinished reports input for an application that has finished: see End.Finish.
var ErrFinished = ending.ErrFinished

// ErrOffsetsLost reports that the application has state but its group has lost its committed offsets, and that the
// state was written by a release that did not record the offsets with it.
var ErrOffsetsLost = engine.ErrOffsetsLost

// ErrTakeOver reports that the application cannot take over from Kafka Streams, because the topology would lose or
// misread some of its state. The message lists the causes. The Java application can still be restarted.
var ErrTakeOver = takeover.ErrRefused

// ErrTopicDeleted reports that a source topic or an internal topic was deleted while the application ran. Deleting a
// topic that is read through a pattern is not an error.
var ErrTopicDeleted = engine.ErrTopicDeleted

// A RecordError reports where processing failed. Its fields are the Task; the record's Topic, Partition and Offset; the
// operator (Node); the Stage; the cause (Err); and the DeadLetter topic, if the record was written to one.
type RecordError = observe.RecordError

// A PanicError is the cause of a [RecordError] when a function of the program has panicked. Its fields are the Value
// of the panic, its Site as file:line, and the Stack.
type PanicError = observe.PanicError

// A StoreChangedError reports that the topology cannot read the existing data of a store. Its fields name the App, the
// Store, its Changelog and the Task, and its message lists the remedies.
type StoreChangedError = observe.StoreChangedError

// A Stage is the phase of processing in which a record failed.
type Stage = observe.Stage

// The stages of a record.
const (
	Decoding   = observe.Decoding   // a source decodes it
	Processing = observe.Processing // an operator calls a function of the program
	Producing  = observe.Producing  // a sink encodes and writes it
)

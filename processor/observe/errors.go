// SPDX-License-Identifier: Apache-2.0

package observe

import (
	"fmt"
	"strings"
	"time"
)

// A Stage is the phase of processing in which a record failed.
type Stage uint8

// The stages of a record.
const (
	Decoding   Stage = iota // a source decodes it
	Processing              // an operator calls a function of the program
	Producing               // a sink encodes and writes it
)

// String returns "decode", "process" or "produce".
func (s Stage) String() string {
	return [...]string{"decode", "process", "produce"}[s]
}

// A RecordError reports the record and the operator at which processing failed.
type RecordError struct {
	Task      TaskID
	Topic     string // "" if no record was being processed: during a commit or a timer
	Partition int32
	Offset    int64  // -1 if no record was being processed
	Node      string // the operator that failed: its kind, name and file:line
	Stage     Stage
	Err       error // the operator's error, or a *PanicError
	// DeadLetter is the topic to which the error policy wrote the record, if it did.
	DeadLetter string
}

func (e *RecordError) Error() string {
	if e.Offset < 0 {
		return fmt.Sprintf("task %s: %s: %v", e.Task, e.Node, e.Err)
	}
	return fmt.Sprintf("task %s: record at offset %d of %s-%d: %s: %v", e.Task, e.Offset, e.Topic, e.Partition, e.Node, e.Err)
}

// Unwrap returns the cause.
func (e *RecordError) Unwrap() error { return e.Err }

// A PanicError is a panic in a function of the program.
type PanicError struct {
	Value any    // the argument of panic
	Site  string // file:line of the innermost call outside Millrace and the Go runtime
	// Stack has the format of [runtime/debug.Stack]. If the same call chain panics again, Stack may show the goroutine
	// and the arguments of the first panic.
	Stack []byte
}

func (e *PanicError) Error() string {
	if e.Site == "" {
		return fmt.Sprintf("panic: %v", e.Value)
	}
	return fmt.Sprintf("panic at %s: %v", e.Site, e.Value)
}

// Unwrap returns the value of the panic, if that is an error.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return err
}

// A StoreChangedError reports that the topology cannot read the existing data of a store. Its message lists the
// remedies.
type StoreChangedError struct {
	App, Store, Changelog string
	Task                  TaskID
	Was, Is               string // the store's old and new kind and encodings; Was is "" if unknown

	Newer    bool     // a later version of the program upgraded the store
	Fields   []string // the changes of the stored type that would lose data, if the encodings are the same
	ZonedKey string   // a stored JSON key with a time zone, which lookups in UTC would not find
}

func (e *StoreChangedError) Error() string {
	if e.Fields != nil {
		return fmt.Sprintf("store %q would lose data from its rows: %s. Keep the old type as it was, under another name, and convert it with serde.Upgrade; or give the store another name, so that it starts empty; or, if the lost data is not needed, start once with OnStoreChange = RebuildStore",
			e.Store, strings.Join(e.Fields, "; "))
	}
	if e.ZonedKey != "" {
		return fmt.Sprintf("store %q (task %s) has the key %.200q, which it would not find: the times in JSON keys are written in UTC. To keep such rows, with one key for each zone, give the topic .Keys(serde.JSON[K]()) and start once with OnStoreChange = RebuildStore; otherwise give the store another name, so that it starts empty, or reset the application (millrace app reset %s)",
			e.Store, e.Task, e.ZonedKey, e.App)
	}
	was := "in another format"
	if e.Was != "" {
		was = "as " + e.Was
	}
	if e.Newer && strings.HasPrefix(e.Is, "window store") {
		return fmt.Sprintf("store %q was upgraded by another version of the program (task %s): it was written %s, which a %s can't read: run a version that has all its upgrades (serde.Upgrade); if it holds slices of windows, keep window.OnClose, the advance and the aggregator, and do not join the table; or give the store another name, so that it starts empty",
			e.Store, e.Task, was, e.Is)
	}
	if e.Newer {
		return fmt.Sprintf("store %q was upgraded by a later version of the program (task %s): it was written %s, which a %s can't read: run a version that has all its upgrades (serde.Upgrade), or give the store another name, so that it starts empty",
			e.Store, e.Task, was, e.Is)
	}
	return fmt.Sprintf("store %q was written %s and is %s now, and so is its changelog %s (task %s): if the values have another type, add a serde.Upgrade and keep the earlier ones as they are; otherwise give the store another name, so that it starts empty, or reset the application (millrace app reset %s; to do so with the bundled broker, start it with millrace broker --data <data>/broker), or, if the bytes are the same, start it once with OnStoreChange = RebuildStore",
		e.Store, was, e.Is, e.Changelog, e.Task, e.App)
}

// An UnavailableError reports that an instance cannot serve queries for a task at the moment. If none of the flags is
// set, the task is not assigned to the instance.
type UnavailableError struct {
	Task TaskID
	// Starting means that the instance does not know its tasks yet. Task is not set.
	Starting bool
	// Unsure means that the instance has not heard from its group for a session timeout, so another instance may
	// own the task.
	Unsure bool
	// Restoring means that the task's stores are being restored: Restored of ToRestore changelog records have been
	// read. Left estimates the remaining time, or is 0.
	Restoring           bool
	Restored, ToRestore int64
	Left                time.Duration
	// Indexing names the secondary index that the query needs, if the task is still building it.
	Indexing string `json:",omitempty"`
}

func (e *UnavailableError) Error() string {
	switch {
	case e.Starting:
		return "the application is starting"
	case e.Unsure:
		return fmt.Sprintf("task %s may be elsewhere: the group coordinator has not responded to this instance for a session timeout", e.Task)
	case e.Indexing != "":
		return fmt.Sprintf("task %s is still building the index %s", e.Task, e.Indexing)
	case !e.Restoring:
		return fmt.Sprintf("task %s is not here", e.Task)
	case e.Left > 0:
		return fmt.Sprintf("task %s is being restored: %d of %d records, about %s left", e.Task, e.Restored, e.ToRestore, e.Left.Round(time.Second))
	}
	return fmt.Sprintf("task %s is being restored: %d of %d records", e.Task, e.Restored, e.ToRestore)
}

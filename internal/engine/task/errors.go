// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/processor/observe"
)

// A RecordError reports the record and the operator at which processing failed.
type RecordError struct {
	Task      assign.TaskID
	Topic     string // "" if no record was being processed, as in a commit or a punctuation
	Partition int32
	Offset    int64      // -1 if no record was being processed
	Node      string     // the operator that failed: its kind, its name and file:line
	Stage     plan.Stage // what was being done with the record
	Err       error      // the error that the operator returned, or a *PanicError
	// DeadLetter is the topic to which the error policy sent the record, or "" if it sent it nowhere.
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

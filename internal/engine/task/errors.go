// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// A RecordError says at which record, and in which step, the processing failed.
type RecordError struct {
	Task      assign.TaskID
	Topic     string // "" where no record was in hand: at a commit or a punctuation
	Partition int32
	Offset    int64      // -1 where no record was in hand
	Node      string     // the step that failed: what it does, its name, file:line
	Stage     plan.Stage // what was being done with the record
	Err       error      // what the step answered, or a *PanicError
	// DeadLetter is the topic that has the record, where a policy went on without it; "": none.
	DeadLetter string
}

func (e *RecordError) Error() string {
	if e.Offset < 0 {
		return fmt.Sprintf("task %s: %s: %v", e.Task, e.Node, e.Err)
	}
	return fmt.Sprintf("task %s: record at offset %d of %s-%d: %s: %v", e.Task, e.Offset, e.Topic, e.Partition, e.Node, e.Err)
}

// Unwrap gives the cause.
func (e *RecordError) Unwrap() error { return e.Err }

// SPDX-License-Identifier: Apache-2.0

// Package sourcefile connects a reader of files to a source's task.
package sourcefile

import (
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// Output returns an output that sends records to out, and leaves unreadable ones to the task's error policy.
func Output(task *connect.Task, out connect.Output) formats.Output {
	return formats.Output{
		Send:   func(key, value []byte) error { return out.Send(connect.Record{Key: key, Value: value}) },
		Reject: func(raw []byte, cause error) error { return task.Reject(connect.Record{Value: raw}, cause) },
	}
}

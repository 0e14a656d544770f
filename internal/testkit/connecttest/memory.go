// SPDX-License-Identifier: Apache-2.0

package connecttest

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
)

// An Output is an in-memory [connect.Output]. It commits only when Commit is called. It is safe for concurrent use.
type Output struct {
	mu                sync.Mutex
	committed, open   []connect.Record
	positions, marked map[connect.Part][]byte
}

// NewOutput returns an empty output.
func NewOutput() *Output {
	return &Output{positions: map[connect.Part][]byte{}, marked: map[connect.Part][]byte{}}
}

// Position implements [connect.Output].
func (o *Output) Position(part connect.Part, into any) (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.positions[part] == nil {
		return false, nil
	}
	return true, json.Unmarshal(o.positions[part], into)
}

// Send implements [connect.Output].
func (o *Output) Send(r connect.Record) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open = append(o.open, clone(r))
	return nil
}

// Mark implements [connect.Output].
func (o *Output) Mark(part connect.Part, position any) (err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.marked[part] = nil; position != nil {
		o.marked[part], err = json.Marshal(position)
	}
	return err
}

// Commit implements [connect.Output].
func (o *Output) Commit() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.committed, o.open = append(o.committed, o.open...), nil
	maps.Copy(o.positions, o.marked)
	clear(o.marked)
	return nil
}

// Crash drops all uncommitted records and positions.
func (o *Output) Crash() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open = nil
	clear(o.marked)
}

// Records returns the committed records.
func (o *Output) Records() []connect.Record {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.committed)
}

func clone(r connect.Record) connect.Record {
	r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
	for i := range r.Headers {
		r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
	}
	return r
}

func timestampOf(r connect.Record) int64 {
	if r.Timestamp == 0 {
		return time.Now().UnixMilli()
	}
	return r.Timestamp
}

// A Task is the only task of a connector called "test". It collects the records that the connector rejects, instead of
// failing.
type Task struct {
	*connect.Task

	mu       sync.Mutex
	rejected []Rejection
}

// A Rejection is a record that a connector has rejected.
type Rejection struct {
	Record connect.Record
	Cause  error
}

// NewTask returns a task that logs to the test.
func NewTask(t testing.TB) *Task {
	task := &Task{}
	task.Task = &connect.Task{
		Connector: "test", Count: 1, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		TopicID: func(context.Context, string) (string, error) { return "", nil },
		Reject: func(r connect.Record, cause error) error {
			task.mu.Lock()
			defer task.mu.Unlock()
			task.rejected = append(task.rejected, Rejection{clone(r), cause})
			return nil
		},
	}
	return task
}

// Rejected returns the rejections so far.
func (t *Task) Rejected() []Rejection {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.rejected)
}

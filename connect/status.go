// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connect/internal/group"
	"github.com/millrace/millrace/connect/internal/table"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
)

// A State is the state of a connector or task, named as in Kafka Connect.
type State string

// The states.
const (
	Unassigned = State(connectstatus.Unassigned) // no worker runs the task
	Running    = State(connectstatus.Running)
	Failed     = State(connectstatus.Failed) // the task will be retried
	Paused     = State(connectstatus.Paused)
	Stopped    = State(connectstatus.Stopped) // the connector has no tasks, and its offsets can be changed
)

// A TaskStatus reports the state of a task and the worker that runs it.
type TaskStatus struct {
	Connector string `json:"connector"`
	ID        int    `json:"id"`    // the task's number, from 0
	Type      string `json:"type"`  // "source" or "sink"
	Class     string `json:"class"` // see [Plugin.Class]
	State     State  `json:"state"`
	Worker    string `json:"worker_id"`          // see [Worker.ID]
	Trace     string `json:"trace,omitempty"`    // the error of a failed task
	Restarts  int64  `json:"restarts"`           // restarts after failures, on this worker
	RetryAt   int64  `json:"retry_at,omitempty"` // when a failed task is retried, in ms since the Unix epoch
	Finished  bool   `json:"finished,omitempty"` // the source is exhausted
	// Resumed reports that a sink task has been assigned its partitions and knows where to continue. From then on, the
	// offsets of its consumer group do not count records that the target system lacks.
	Resumed bool `json:"resumed,omitempty"`
	// Records and Rejected count the records that the task has copied and rejected on its current worker. For a task on
	// another worker, the counts date from the task's last change of State.
	Records  int64 `json:"records"`
	Rejected int64 `json:"rejected"`
}

// taskStatusOf converts a status from the format of the status topic.
func taskStatusOf(t connectstatus.Task) TaskStatus {
	return TaskStatus{
		t.Connector, t.ID, t.Type, t.Class, State(t.State), t.Worker, t.Trace, t.Restarts, t.RetryAt, t.Finished, t.Resumed,
		t.Records, t.Rejected,
	}
}

// A Status is a connector with its tasks.
type Status struct {
	Name   string
	Kind   Kind              // "" if this worker lacks the plugin
	Config map[string]string // references to secrets are left unresolved; the map must not be modified
	State  State             // the target state: Running, Paused or Stopped
	Tasks  []TaskStatus
}

// ErrNotFound means that the connector or task does not exist.
var ErrNotFound = errors.New("not found")

func notFound(connector string) error { return fmt.Errorf("connector %s %w", connector, ErrNotFound) }

// find returns a connector's current definition from the config topic.
func (w *Worker) find(ctx context.Context, name string) (*definition, error) {
	if err := w.refresh(ctx); err != nil {
		return nil, err
	}
	if d := w.catalog.all()[name]; d != nil {
		return d, nil
	}
	return nil, notFound(name)
}

// Status returns the status of one connector.
func (w *Worker) Status(ctx context.Context, name string) (Status, error) {
	d, err := w.find(ctx, name)
	if err != nil {
		return Status{}, err
	}
	all, err := w.statusesOf(ctx, map[string]*definition{name: d}, connectstatus.TaskPrefix+name)
	if err != nil {
		return Status{}, err
	}
	return all[0], nil
}

// Statuses returns the status of all connectors, sorted by name.
func (w *Worker) Statuses(ctx context.Context) ([]Status, error) {
	if err := w.refresh(ctx); err != nil {
		return nil, err
	}
	return w.statusesOf(ctx, w.catalog.all(), connectstatus.TaskPrefix)
}

func (w *Worker) statusesOf(ctx context.Context, defs map[string]*definition, prefix string) (all []Status, _ error) {
	values, err := w.statuses.Read(ctx, prefix)
	if err != nil {
		return nil, err
	}
	reported := w.tasksOf(values)
	for _, name := range slices.Sorted(maps.Keys(defs)) {
		d := defs[name]
		s := Status{Name: name, Kind: d.plugin.Kind(), Config: d.config, State: d.target}
		for i := range d.tasks {
			t, ok := reported[group.Task{Connector: name, Index: i}]
			if !ok {
				t = TaskStatus{Connector: name, ID: i}
			}
			switch {
			case t.State == Running || t.State == Failed: // the task may not have seen a pause or stop request yet
			case d.target == Stopped:
				continue
			case d.target == Paused:
				t.State = Paused
			default:
				t.State = Unassigned
			}
			s.Tasks = append(s.Tasks, t)
		}
		all = append(all, s)
	}
	return all, nil
}

// tasksOf merges the task statuses that other workers have published with those of this worker's own tasks.
func (w *Worker) tasksOf(values map[string][]byte) map[group.Task]TaskStatus {
	w.mu.Lock()
	defer w.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(w.share.Workers), func(id string) bool { return id == w.cfg.ID })
	tasks := map[group.Task]TaskStatus{}
	for _, t := range connectstatus.Decode(values, others) {
		tasks[group.Task{Connector: t.Connector, Index: t.ID}] = taskStatusOf(t)
	}
	for task, r := range w.runners {
		tasks[task] = taskStatusOf(r.current())
	}
	return tasks
}

// retractFinished deletes the reports of exhausted sources that a killed worker with this id has left. Once this worker
// has joined the group, the others would take them for current, although the sources may have new input.
func (w *Worker) retractFinished(ctx context.Context) error {
	values, err := w.statuses.Read(ctx, connectstatus.TaskPrefix)
	if err != nil {
		return err
	}
	var stale []table.Entry
	for _, t := range connectstatus.Decode(values, []string{w.cfg.ID}) {
		if t.Finished && t.State == connectstatus.Running && w.catalog.all()[t.Connector] != nil {
			stale = append(stale, table.Entry{Key: connectstatus.Key(t.Connector, t.ID)})
		}
	}
	return w.statuses.Write(ctx, stale...)
}

// topicsInterval is how often a task reports again that it uses a topic, in case [Worker.ResetTopics] has cleared the
// connector's list of topics.
const topicsInterval = time.Minute

// topicKey returns the prefix of the keys in the status topic that list a connector's topics.
func topicKey(connector string) string { return "status-topic-" + string(encode(connector)) + ":" }

// Topics returns the topics that a connector has used since it was created, or since [Worker.ResetTopics].
func (w *Worker) Topics(ctx context.Context, name string) ([]string, error) {
	values, err := w.statuses.Read(ctx, topicKey(name))
	topics := []string{}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		topics = append(topics, strings.TrimPrefix(key, topicKey(name)))
	}
	return topics, err
}

// ResetTopics clears a connector's list of topics. Topics that it still uses reappear within a minute.
func (w *Worker) ResetTopics(ctx context.Context, name string) error {
	topics, err := w.Topics(ctx, name)
	if err != nil {
		return err
	}
	var tombstones []table.Entry
	for _, t := range topics {
		tombstones = append(tombstones, table.Entry{Key: topicKey(name) + t})
	}
	return w.statuses.Write(ctx, tombstones...)
}

// SPDX-License-Identifier: Apache-2.0

// Package connectstatus defines and reads the records of the topic <group>-status, in which connector workers publish
// the status of their tasks for each other and for the console.
package connectstatus

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// ProtocolType distinguishes worker groups from other groups.
const ProtocolType = "millrace-connect"

// Topic returns the name of a group's status topic.
func Topic(group string) string { return group + "-status" }

// FixedGroup returns the consumer group for workers that run a fixed set of connectors, given the first connector's
// name. Such workers share the topics of the given worker group, but not its rebalances, which would wait for them.
func FixedGroup(group, connector string) string { return group + "+" + connector }

// SinkGroup returns the consumer group of a sink.
func SinkGroup(connector string) string { return "connect-" + connector }

// A State is the state of a connector or a task, named as in Kafka Connect.
type State string

// The states.
const (
	Unassigned State = "UNASSIGNED" // no worker runs it
	Running    State = "RUNNING"
	Failed     State = "FAILED" // it will be retried
	Paused     State = "PAUSED"
	Stopped    State = "STOPPED" // only for a connector; a stopped connector has no tasks
)

// A Task is the status of a task, and the value of its record.
type Task struct {
	Connector string `json:"connector"`
	ID        int    `json:"id"`
	Type      string `json:"type"`  // "source" or "sink"
	Class     string `json:"class"` // of its plugin
	State     State  `json:"state"`
	Worker    string `json:"worker_id"`
	Trace     string `json:"trace,omitempty"`    // why it has failed
	Restarts  int64  `json:"restarts"`           // after failures, on this worker
	RetryAt   int64  `json:"retry_at,omitempty"` // of a failed task, ms since the Unix epoch
	Finished  bool   `json:"finished,omitempty"` // a source is exhausted
	// Resumed is set once a sink task has its partitions. From then on, the committed offsets of its consumer group
	// cover only records that the external system has stored.
	Resumed bool `json:"resumed,omitempty"`
	// Records and Rejected count the task's records on this worker. The status topic has their values as of the last
	// change of State.
	Records  int64 `json:"records"`
	Rejected int64 `json:"rejected"`
}

// TaskPrefix is the prefix of the keys of task records.
const TaskPrefix = "status-task-"

// Key returns the key of a task's record.
func Key(connector string, task int) string { return TaskPrefix + connector + "-" + strconv.Itoa(task) }

// Decode returns the tasks in a status topic's values, sorted by connector and number. The parameter living lists the
// workers that are alive. A running or failed task of any other worker is returned as unassigned.
func Decode(values map[string][]byte, living []string) (tasks []Task) {
	for key, value := range values {
		var t Task
		if !strings.HasPrefix(key, TaskPrefix) || json.Unmarshal(value, &t) != nil {
			continue
		}
		if !slices.Contains(living, t.Worker) && (t.State == Running || t.State == Failed) {
			t.State, t.RetryAt = Unassigned, 0
		}
		tasks = append(tasks, t)
	}
	slices.SortFunc(tasks, func(a, b Task) int { return cmp.Or(cmp.Compare(a.Connector, b.Connector), cmp.Compare(a.ID, b.ID)) })
	return tasks
}

// A Group is a set of workers that share connectors.
type Group struct {
	Name    string
	Workers []string
	Tasks   []Task
}

// Groups reads the status of all worker groups in a cluster, sorted by name.
func Groups(ctx context.Context, cl *kgo.Client) ([]Group, error) {
	listed, err := watchdog.AskAll(ctx, func() (kadm.ListedGroups, error) { return kadm.NewClient(cl).ListGroups(ctx) })
	if err != nil {
		return nil, fmt.Errorf("list the groups: %w", err)
	}
	joined := map[string][]string{}
	for name, g := range listed {
		if base, _, _ := strings.Cut(name, "+"); g.ProtocolType == ProtocolType {
			joined[base] = append(joined[base], name)
		}
	}
	var groups []Group
	for _, name := range slices.Sorted(maps.Keys(joined)) {
		g, err := read(ctx, cl, name, joined[name])
		if err != nil {
			return nil, fmt.Errorf("connectors of group %s: %w", name, err)
		}
		groups = append(groups, g)
	}
	return groups, nil
}

func read(ctx context.Context, cl *kgo.Client, group string, joined []string) (Group, error) {
	g := Group{Name: group}
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = joined
	described, err := req.RequestWith(ctx, cl)
	if err != nil {
		return g, err
	}
	for _, one := range described.Groups {
		for _, m := range one.Members {
			if m.InstanceID != nil {
				g.Workers = append(g.Workers, *m.InstanceID)
			}
		}
	}
	slices.Sort(g.Workers)
	news, err := (&topicreader.Reader{Client: cl, Topic: Topic(group)}).Read(ctx)
	values := map[string][]byte{}
	for _, r := range news.Records {
		values[string(r.Key)] = r.Value
	}
	g.Tasks = Decode(values, g.Workers)
	return g, err
}

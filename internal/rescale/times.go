// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// times holds the event times that the old tasks of a sub-topology have committed, and those that the new tasks
// inherit. Let g be the greatest common divisor of the old and new partition counts. A key's old and new partition have
// the same remainder modulo g, so a new task inherits only from the old tasks with its own remainder.
type times struct {
	old       []task.RescaledTimes // by partition
	inherited []task.RescaledTimes // for the new tasks, by remainder
}

func (t times) inheritedBy(partition int32) task.RescaledTimes {
	return t.inherited[int(partition)%len(t.inherited)]
}

// timesOf returns the times of the tasks that read a source.
func (j *journal) timesOf(source string) times {
	var classes int32
	var metadata []map[string]string
	for name, s := range j.Layout.Sources {
		if s.Sub != j.Layout.Sources[source].Sub {
			continue
		}
		classes = gcd(classes, gcd(s.Partitions, j.After[name]))
		for _, name := range []string{name, plan.BacklogTopic(j.App, name)} {
			for n, text := range j.Before[name].Metadata {
				if n == len(metadata) {
					metadata = append(metadata, map[string]string{})
				}
				metadata[n][name] = text
			}
		}
	}
	t := times{inherited: make([]task.RescaledTimes, classes)}
	for n, texts := range metadata {
		t.old = append(t.old, task.RescaledTimesOf(texts))
		t.inherited[n%len(t.inherited)].Merge(t.old[n])
	}
	return t
}

func gcd(a, b int32) int32 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

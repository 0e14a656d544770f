// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// times are those of the tasks of a sub-topology, before and after the rescale. A key keeps the remainder of its partition by
// the greatest common divisor of the two numbers of partitions. So a new task gets keys of the old tasks with its own
// remainder: of just one, if the number is multiplied.
type times struct {
	old   []task.RescaledTimes // by partition
	heirs []task.RescaledTimes // by remainder
}

func (t times) heir(partition int32) task.RescaledTimes { return t.heirs[int(partition)%len(t.heirs)] }

// timesOf returns those of the tasks that read a source.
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
	t := times{heirs: make([]task.RescaledTimes, classes)}
	for n, texts := range metadata {
		t.old = append(t.old, task.RescaledTimesOf(texts))
		t.heirs[n%len(t.heirs)].Merge(t.old[n])
	}
	return t
}

func gcd(a, b int32) int32 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

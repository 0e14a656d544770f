// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/engine/layout"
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
	var classes, tasks int32
	var metadata []map[string]string
	for name, s := range j.Layout.Sources {
		if s.Sub != j.Layout.Sources[source].Sub {
			continue
		}
		classes, tasks = gcd(classes, gcd(s.Partitions, j.After[name])), max(tasks, s.Partitions)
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
	if classes < tasks {
		for n := range t.inherited {
			t.inherited[n].MarkMerged()
		}
	}
	return t
}

// mergedTimes returns the times up to which the old tasks had closed the windows of their keys. It keeps the times from
// earlier rescales while a task needs them.
func (j *journal) mergedTimes() layout.Merges {
	all := layout.Merges{}
	for _, s := range j.Layout.Windows() {
		name, t := cmp.Or(s.Rows.Sent, s.Name), j.timesOf(s.Place.Like)
		if earlier := j.Layout.Merged[name]; earlier != nil && slices.ContainsFunc(t.old, task.RescaledTimes.IsMerged) {
			all[name] = slices.Clone(earlier)
		}
		m := layout.Merge{Hash: j.Layout.Hash(s.Place)}
		for _, old := range t.old[:j.Layout.Sources[s.Place.Like].Partitions] {
			m.Times = append(m.Times, old.Observed(name))
		}
		if len(t.inherited) < len(m.Times) && slices.Max(m.Times) != plan.NoTime {
			all[name] = append(all[name], m)
		}
	}
	return all
}

func gcd(a, b int32) int32 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

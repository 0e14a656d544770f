// SPDX-License-Identifier: Apache-2.0

package group

import (
	"cmp"
	"maps"
	"slices"
)

// A Task names a task of a connector.
type Task struct {
	Connector string `json:"connector"`
	Index     int    `json:"task"`
}

// Compare orders tasks by connector and index.
func (t Task) Compare(other Task) int {
	return cmp.Or(cmp.Compare(t.Connector, other.Connector), cmp.Compare(t.Index, other.Index))
}

// A Claim lists the tasks that a worker reports when it joins the group.
type Claim struct {
	Offers []Task `json:"offers"` // tasks that the worker knows and could run; sorted
	Holds  []Task `json:"holds"`  // tasks that are assigned to it or have not stopped yet; sorted
}

// assign assigns each task to a worker that offers it. Tasks stay on their workers as long as the workers' task counts
// differ by at most one. A task that must move is left unassigned at first. Its old worker stops it and then triggers
// another rebalance, which assigns the task to the new worker.
func assign(claims map[string]Claim) map[string][]Task {
	workers := slices.Sorted(maps.Keys(claims))
	able, holder := map[Task][]string{}, map[Task]string{}
	for _, w := range workers {
		for _, t := range claims[w].Offers {
			able[t] = append(able[t], w)
		}
		for _, t := range claims[w].Holds {
			holder[t] = w
		}
	}
	tasks := slices.SortedFunc(maps.Keys(able), Task.Compare)
	l := loads{all: map[string]int{}, of: map[[2]string]int{}, owner: map[Task]string{}}
	for _, t := range tasks {
		if slices.Contains(able[t], holder[t]) {
			l.give(t, holder[t])
		}
	}
	for _, t := range tasks {
		if l.owner[t] == "" {
			l.give(t, l.least(t, able[t]))
		}
	}
	for moved := true; moved; {
		moved = false
		for _, t := range interleaved(tasks) {
			if to := l.least(t, able[t]); l.all[to]+1 < l.all[l.owner[t]] {
				l.give(t, to)
				moved = true
			}
		}
	}
	assigned := map[string][]Task{}
	for _, t := range tasks {
		if w := l.owner[t]; holder[t] == "" || holder[t] == w {
			assigned[w] = append(assigned[w], t)
		}
	}
	return assigned
}

// interleaved orders tasks so that neighbors belong to different connectors. Moving tasks in this order spreads each
// connector's tasks over the workers.
func interleaved(tasks []Task) []Task {
	return slices.SortedStableFunc(slices.Values(tasks), func(a, b Task) int { return cmp.Compare(b.Index, a.Index) })
}

// loads counts the tasks of each worker.
type loads struct {
	owner map[Task]string
	all   map[string]int
	of    map[[2]string]int // by worker and connector
}

func (l loads) give(t Task, to string) {
	if from := l.owner[t]; from != "" {
		l.all[from]--
		l.of[[2]string{from, t.Connector}]--
	}
	l.owner[t] = to
	l.all[to]++
	l.of[[2]string{to, t.Connector}]++
}

// least returns the worker with the fewest tasks. Ties go to the worker with the fewest tasks of t's connector.
func (l loads) least(t Task, workers []string) string {
	return slices.MinFunc(workers, func(a, b string) int {
		return cmp.Or(cmp.Compare(l.all[a], l.all[b]), cmp.Compare(l.of[[2]string{a, t.Connector}], l.of[[2]string{b, t.Connector}]))
	})
}

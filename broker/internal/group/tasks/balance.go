// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"cmp"
	"slices"
)

// balance finds a home for each task: the thread on which the task is active once the group is balanced. total is the
// number of active tasks that all threads together will have afterwards.
func (a *assignment) balance(tasks []*task, total int) {
	q := a.newQuota(total)
	for _, t := range tasks {
		q.offer(t, t.previousOwner(Warmup))
	}
	for _, t := range byKeepPriority(tasks) {
		q.offer(t, t.previousOwner(Active))
	}
	for _, t := range tasks {
		for _, c := range t.claims {
			if q.offer(t, c.thread); t.home == nil {
				q.offer(t, least(c.process.threads, q.hasCapacity, byActive))
			}
		}
	}
	for _, t := range tasks {
		if t.home == nil {
			q.offer(t, least(a.threads, q.hasCapacity, byActive))
		}
	}
}

// byKeepPriority sorts tasks so that an overloaded thread gives up the last ones. A task comes last if a less busy
// process has state for it. Ties are sorted by partition, so that a thread gives up some tasks of each subtopology.
func byKeepPriority(tasks []*task) []*task {
	had := make(map[*thread]int)
	for _, t := range tasks {
		had[t.previousOwner(Active)]++
	}
	relief := make(map[*task]int)
	for _, t := range tasks {
		owner := t.previousOwner(Active)
		for _, c := range t.claims {
			if owner != nil && c.process != owner.process {
				relief[t] = max(relief[t], had[owner]-had[c.thread])
			}
		}
	}
	return slices.SortedStableFunc(slices.Values(tasks), func(a, b *task) int {
		return cmp.Or(cmp.Compare(relief[a], relief[b]), cmp.Compare(a.Partition, b.Partition))
	})
}

// byActive compares two threads by their active tasks, then by the active tasks per thread of their processes.
func byActive(a, b *thread) int {
	return cmp.Or(cmp.Compare(a.active, b.active),
		cmp.Compare(a.process.active*len(b.process.threads), b.process.active*len(a.process.threads)))
}

// A quota limits the active tasks of threads. Each thread gets the same base number. The remaining tasks, called extra
// tasks, are divided among the processes in proportion to their threads, so that a new process gets work even if
// threads outnumber tasks.
type quota struct {
	each  int
	extra map[*process]int // extra tasks that each process may still take; -1 once it has taken a spare one
	spare int              // extra tasks left over by rounding down; they go to the processes that ask first
}

func (a *assignment) newQuota(total int) *quota {
	n := len(a.threads)
	q := &quota{each: total / n, extra: make(map[*process]int), spare: total % n}
	for _, p := range a.processes {
		q.extra[p] = total % n * len(p.threads) / n
		q.spare -= q.extra[p]
	}
	for _, th := range a.threads {
		q.charge(th)
	}
	return q
}

func (q *quota) hasCapacity(th *thread) bool {
	if th.active != q.each {
		return th.active < q.each
	}
	extra := q.extra[th.process]
	return extra > 0 || extra == 0 && q.spare > 0
}

// offer makes th the home of t if t has none and th has capacity. th may be nil.
func (q *quota) offer(t *task, th *thread) {
	if t.home == nil && th != nil && q.hasCapacity(th) {
		t.home = th
		th.active++
		th.process.active++
		q.charge(th)
	}
}

// charge is called after th has received a task. If th now has more than q.each tasks, the task counts as an extra
// task.
func (q *quota) charge(th *thread) {
	if th.active > q.each {
		if q.extra[th.process]--; q.extra[th.process] < 0 {
			q.spare--
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"cmp"
	"slices"
)

// replicate gives each stateful task its standby tasks, as long as there are processes that do not have the task. It
// prefers threads with different tags, then threads with existing state, then the least loaded threads.
func (a *assignment) replicate(stateful []*task) {
	standbys := min(a.Standbys, len(a.processes)-1)
	limit := (len(stateful)*(1+standbys) + len(a.threads) - 1) / len(a.threads)
	missing := make([]int, len(stateful))
	for i, t := range stateful {
		missing[i] = standbys
		for missing[i] > 0 && t.addStandby(a.claimant(t, limit)) {
			missing[i]--
		}
	}
	for i, t := range stateful {
		for range missing[i] {
			t.addStandby(least(a.threads, a.eligibleFor(t), func(x, y *thread) int {
				if x.copies != y.copies {
					return cmp.Compare(x.copies, y.copies)
				}
				return cmp.Compare(y.Target[t.ID], x.Target[t.ID])
			}))
		}
	}
}

// addStandby gives th a standby task for t. It reports false if th is nil.
func (t *task) addStandby(th *thread) bool {
	if th != nil {
		t.give(th, Standby)
		th.copies++
	}
	return th != nil
}

// claimant returns the thread that has the best claim on t, by having had the task or its state, and that can take a
// standby task without exceeding limit. It returns nil if there is none.
func (a *assignment) claimant(t *task, limit int) *thread {
	fits := a.eligibleFor(t)
	for _, c := range t.claims {
		if c.copies < limit && fits(c.thread) {
			return c.thread
		}
	}
	return nil
}

// eligibleFor returns a predicate for the threads that may take the next copy of t. A thread qualifies if its process
// has no copy of t yet, and if no other such thread scores higher in [assignment.newTags].
func (a *assignment) eligibleFor(t *task) func(*thread) bool {
	free := func(th *thread) bool {
		return !slices.ContainsFunc(t.hosts, func(h *thread) bool { return h.process == th.process })
	}
	most := 0
	for _, th := range a.threads {
		if most == len(a.Tags) {
			break
		}
		if free(th) {
			most = max(most, a.newTags(t, th))
		}
	}
	return func(th *thread) bool { return free(th) && a.newTags(t, th) == most }
}

// newTags counts the client tags in which th differs from all threads that already have t.
func (a *assignment) newTags(t *task, th *thread) (n int) {
	for _, tag := range a.Tags {
		value, ok := th.Tags[tag]
		if ok && !slices.ContainsFunc(t.hosts, func(h *thread) bool { return h.Tags[tag] == value }) {
			n++
		}
	}
	return n
}

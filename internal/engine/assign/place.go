// SPDX-License-Identifier: Apache-2.0

package assign

import (
	"cmp"
	"slices"
)

// place chooses the tasks of each member. numbers has, by sub-topology and member, how many tasks the member gets. A
// member keeps its current tasks up to that number. Each other task goes to the member that lacks the least of its
// state.
func (p *problem) place(numbers [][]int) {
	for s := range p.subs {
		newPlacing(p, s, numbers[s]).run()
	}
}

// placing is the state of place for one sub-topology. Its slices of counts are indexed by member. The home of a task
// without an owner is the member that can take it with the least work.
type placing struct {
	p     *problem
	sub   int
	tasks []task
	shed  []int // how many of its owned tasks the member must give up
	leave []int // how many of the tasks that have it as their home must go elsewhere
	slots []int // how many tasks it can take from others
}

func newPlacing(p *problem, sub int, number []int) *placing {
	l := &placing{p: p, sub: sub, tasks: p.of(sub)}
	l.shed, l.leave, l.slots = make([]int, len(number)), make([]int, len(number)), slices.Clone(number)
	for i := range l.tasks {
		switch t := &l.tasks[i]; {
		case t.owner >= 0:
			l.shed[t.owner]++
		case t.home >= 0:
			l.leave[t.home]++
		}
	}
	for m := range number { // owned tasks fill a member's slots first, then tasks that have it as their home
		kept := min(l.slots[m], l.shed[m])
		l.slots[m], l.shed[m] = l.slots[m]-kept, l.shed[m]-kept
		kept = min(l.slots[m], l.leave[m])
		l.slots[m], l.leave[m] = l.slots[m]-kept, l.leave[m]-kept
	}
	return l
}

func (l *placing) run() {
	l.toCopies()
	l.stay()
	l.rest()
}

// toCopies moves tasks that their owner or home may give up to members that have a free slot and a local copy of the
// task's state. It uses the most complete copies first.
func (l *placing) toCopies() {
	type pair struct {
		task int
		at   holder
	}
	var pairs []pair
	for i := range l.tasks {
		t := &l.tasks[i]
		if !l.mayGo(t) {
			continue
		}
		for _, h := range t.copies {
			if h.member != t.owner && h.member != t.home && l.slots[h.member] > 0 {
				pairs = append(pairs, pair{i, h})
			}
		}
	}
	slices.SortFunc(pairs, func(a, b pair) int {
		return cmp.Or(cmp.Compare(a.at.lag, b.at.lag), -cmp.Compare(a.at.role, b.at.role),
			cmp.Compare(a.task, b.task), cmp.Compare(a.at.member, b.at.member))
	})
	for _, c := range pairs {
		t := &l.tasks[c.task]
		if t.active < 0 && l.mayGo(t) && l.slots[c.at.member] > 0 {
			l.take(t)
			l.give(t, c.at.member)
		}
	}
}

// mayGo reports whether a task's owner or home must still give up a task.
func (l *placing) mayGo(t *task) bool {
	switch {
	case t.owner >= 0:
		return l.shed[t.owner] > 0
	case t.home >= 0:
		return l.leave[t.home] > 0
	}
	return true
}

// take counts a task against the number that its owner or home must give up.
func (l *placing) take(t *task) {
	switch {
	case t.owner >= 0:
		l.shed[t.owner]--
	case t.home >= 0:
		l.leave[t.home]--
	}
}

func (l *placing) give(t *task, m int) {
	t.active = m
	l.slots[m]--
}

// stay leaves tasks with their owner or home. A member that must give up tasks gives up the highest partition numbers.
func (l *placing) stay() {
	for i := len(l.tasks) - 1; i >= 0; i-- {
		t := &l.tasks[i]
		if t.active >= 0 || t.owner < 0 && t.home < 0 {
			continue
		}
		if l.mayGo(t) {
			l.take(t)
		} else {
			t.active = max(t.owner, t.home)
		}
	}
}

// rest assigns the remaining tasks round-robin, so that neighboring partitions go to different members.
func (l *placing) rest() {
	members := l.p.subs[l.sub].members
	next := 0
	for i := range l.tasks {
		t := &l.tasks[i]
		for t.active < 0 {
			if m := members[next%len(members)]; l.slots[m] > 0 {
				l.give(t, m)
			}
			next++
		}
	}
}

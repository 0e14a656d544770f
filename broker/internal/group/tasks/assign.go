// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"cmp"
	"maps"
	"slices"
)

// Assignor is the name of [Assign] in the protocol.
const Assignor = "sticky"

// A Member is a stream thread.
type Member struct {
	ID      string
	Process string            // threads of one process share a state directory, and fail together
	Tags    map[string]string // client.tag.*
	Target  Set               // from the previous assignment
	Lags    map[ID]int64      // for each task for which the member has state, the records left to restore
	Silent  bool              // the member never reports lags, so its warm-up progress is unknown
}

// Options are the group configs that affect the assignment.
type Options struct {
	Standbys      int      // standby tasks per stateful task
	Warmups       int      // warm-up tasks in the whole group; 0 means that tasks move at once
	AcceptableLag int64    // the lag, in records, up to which a member counts as caught up
	Tags          []string // the copies of a task go to members that differ in these tags

	// Size returns the lag of a member that has no state for a task.
	Size func(ID) int64
}

// Assign returns the target assignment of each member, by member id. The order of members breaks ties.
//
//   - Each task is active on one member, and no process has a task twice.
//   - Members differ by at most one in their number of active tasks, and also in their number of stateful active tasks.
//   - Within that balance a task stays where it is, or else goes where its state is.
//   - If balance sends a stateful task to a lagging member while another member has caught up, the task runs on the
//     caught-up member and the lagging one gets a warm-up task, which restores the state. The caller assigns again when
//     the warm-up task has caught up.
func Assign(l *Layout, members []Member, opts Options) map[string]Set {
	if len(members) == 0 {
		return nil
	}
	a := newAssignment(members, opts)
	stateful, stateless := a.tasksOf(l)
	a.balance(stateful, len(stateful))
	for _, th := range a.threads {
		th.copies = th.active
	}
	a.balance(stateless, len(stateful)+len(stateless))
	for _, t := range stateless {
		t.give(t.home, Active)
	}
	a.activate(stateful)
	a.replicate(stateful)
	targets := make(map[string]Set, len(members))
	for _, th := range a.threads {
		targets[th.ID] = th.next
	}
	return targets
}

// An assignment is the state of one call of Assign.
type assignment struct {
	Options
	threads   []*thread
	processes []*process
}

type thread struct {
	*Member
	process *process
	next    Set
	active  int // number of tasks that are active here once the group is balanced
	copies  int // number of those tasks that are stateful, plus the thread's standby tasks
}

type process struct {
	threads []*thread
	active  int // total of thread.active
}

type task struct {
	ID
	claims []claim   // best claim first
	home   *thread   // the thread on which it is active once the group is balanced
	hosts  []*thread // the threads that get it in any role
}

// A claim is a reason to give a task to a thread: the thread had the task before, or has state for it.
type claim struct {
	*thread
	role Role
	lag  int64
}

func newAssignment(members []Member, opts Options) *assignment {
	a := &assignment{Options: opts}
	byID := make(map[string]*process)
	for i := range members {
		p := byID[members[i].Process]
		if p == nil {
			p = new(process)
			byID[members[i].Process], a.processes = p, append(a.processes, p)
		}
		th := &thread{Member: &members[i], process: p, next: make(Set)}
		p.threads, a.threads = append(p.threads, th), append(a.threads, th)
	}
	return a
}

// tasksOf returns the tasks of l in order, with their claims.
func (a *assignment) tasksOf(l *Layout) (stateful, stateless []*task) {
	claims := make(map[ID][]claim)
	for _, th := range a.threads {
		for id, lag := range th.Lags {
			claims[id] = append(claims[id], claim{th, th.Target[id], lag})
		}
		for id, role := range th.Target {
			if _, ok := th.Lags[id]; !ok {
				claims[id] = append(claims[id], claim{th, role, a.Size(id)})
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.Parts)) {
		for p := range l.Parts[name].Tasks {
			t := &task{ID: ID{name, p}, claims: claims[ID{name, p}]}
			slices.SortStableFunc(t.claims, func(x, y claim) int {
				return cmp.Or(cmp.Compare(max(x.lag, a.AcceptableLag), max(y.lag, a.AcceptableLag)),
					cmp.Compare(y.role, x.role), cmp.Compare(x.lag, y.lag))
			})
			if len(l.Parts[name].Changelogs) > 0 {
				stateful = append(stateful, t)
			} else {
				stateless = append(stateless, t)
			}
		}
	}
	return stateful, stateless
}

// activate makes each stateful task active on its home thread, or on a stand-in while the home thread warms up. Running
// warm-up tasks take priority over new ones.
func (a *assignment) activate(stateful []*task) {
	var begun, waiting []*task
	for _, t := range stateful {
		standIn := a.standIn(t)
		t.give(cmp.Or(standIn, t.home), Active)
		switch {
		case standIn == nil:
		case t.home.Target[t.ID] == Warmup:
			begun = append(begun, t)
		default:
			waiting = append(waiting, t)
		}
	}
	moving := slices.Concat(begun, waiting)
	for _, t := range moving[:min(len(moving), a.Warmups)] {
		t.give(t.home, Warmup)
	}
}

// standIn returns a thread that has caught up with the state of t, if t's home thread has not. Otherwise it returns
// nil.
func (a *assignment) standIn(t *task) *thread {
	if a.Warmups == 0 || t.home.Silent || t.home.Target[t.ID] == Active || a.Size(t.ID) <= a.AcceptableLag {
		return nil
	}
	var best *thread
	for _, c := range t.claims {
		if c.lag > a.AcceptableLag {
			break
		}
		if c.process == t.home.process {
			return nil
		}
		best = cmp.Or(best, c.thread)
	}
	return best
}

func (t *task) give(th *thread, role Role) {
	th.next[t.ID] = role
	t.hosts = append(t.hosts, th)
}

// previousOwner returns the thread that had t in role, or nil.
func (t *task) previousOwner(role Role) *thread {
	for _, c := range t.claims {
		if c.role == role {
			return c.thread
		}
	}
	return nil
}

// least returns the smallest thread that satisfies the predicate, or nil. In a tie the first thread wins.
func least(threads []*thread, fits func(*thread) bool, compare func(a, b *thread) int) (best *thread) {
	for _, th := range threads {
		if (best == nil || compare(th, best) < 0) && fits(th) {
			best = th
		}
	}
	return best
}

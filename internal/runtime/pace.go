// SPDX-License-Identifier: Apache-2.0

package runtime

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link/rhythm"
	"github.com/millrace/millrace/internal/runtime/task"
)

// Tasks that write repartition topics keep step in event time while they work off a backlog. If one went
// through an hour of its partition before the next one began, the times in the repartition topic would jump
// back by an hour, and the windows behind it would drop what is late. They stay within a stride of each other,
// or a thousandth of the backlog, if that is more and the grace periods allow it. Younger records wait for nobody:
// there is nothing left to put in order. Topologies share no repartition topic, so the backlog of one does not hold up another.
const stride = 1000 // ms

// awaited stands in pace.moved while one of an instance's first tasks is restored, if there are windows behind a repartition
// topic. Others wait however long that takes: nothing has run yet that it would hold up.
const awaited = task.Never

// A pace is how far a task is that others keep step with. Times are those of records, in ms.
type pace struct {
	next  int64        // of the next record; never: there is none. The worker's own
	open  int64        // next, or that of an earlier record that waits for a call. The worker's own
	head  atomic.Int64 // open, as others know it: all before is in the repartition topics
	moved atomic.Int64 // when head changed last or its worker vouched for it, in ms since the Unix epoch
}

func (p *pace) tell(head, now int64) {
	if p.head.Swap(head) != head {
		p.moved.Store(now)
	}
}

// feeds tells whether a sub-topology writes repartition topics.
func feeds(sub *plan.Sub) bool {
	return slices.ContainsFunc(sub.Nodes, func(n *plan.Node) bool { return n.Kind == plan.Sink && n.Internal })
}

// widestStrides returns, by topology, half of the shortest grace period or duration of DropDuplicates behind a repartition
// topic. Windows without a grace period set no bound: they drop records at any stride, and each stride costs a round trip to
// the broker.
func widestStrides(p *plan.Plan) map[string]int64 {
	strides := map[string]int64{}
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			for _, st := range n.Stores {
				half := cmp.Or(st.Rules.GraceMs/2, st.MaxDisorderMs/2, task.Never)
				if (st.Rules.Windows != "" || st.MaxDisorderMs > 0) && repartitioned(n) {
					strides[sub.Topology] = min(half, cmp.Or(strides[sub.Topology], half))
				}
			}
		}
	}
	return strides
}

// repartitioned reports whether a step gets records of a repartition topic.
func repartitioned(n *plan.Node) bool {
	return slices.ContainsFunc(n.Upstream(), func(up *plan.Node) bool { return up.Internal })
}

// needsPromptFetches reports whether a step may drop records that a repartition topic has put a few ms out of order. A
// rest between fetches would add to them, because each task then writes the records of the whole rest in a row.
func needsPromptFetches(p *plan.Plan) bool {
	strict := func(st *plan.Store) bool {
		return st.Rows.Format == plan.PatternRows || st.Rules.Windows != "" && st.Rules.GraceMs < rhythm.MostPeriod.Milliseconds()
	}
	return slices.ContainsFunc(p.Subs, func(sub *plan.Sub) bool {
		return slices.ContainsFunc(sub.Nodes, func(n *plan.Node) bool { return slices.ContainsFunc(n.Stores, strict) && repartitioned(n) })
	})
}

// enter has others keep step with a task that is about to begin, and leave ends that. Under App.mu.
func (a *App) enter(s *slot) {
	if s.feeds {
		s.pace.next, s.pace.open = plan.NoTime, plan.NoTime
		moved := time.Now().UnixMilli()
		if a.strides[s.sub.Topology] != 0 && a.commits.Load() == 0 && s.delay == 0 {
			moved = awaited
		}
		s.pace.tell(plan.NoTime, moved)
		if a.gathering.complete.Load() {
			s.runsOn.Store(a.gathering.host.Load())
		}
		all := append(slices.Clone(a.walking()), s)
		a.feeding.Store(&all)
	}
}

// arrive ends the wait for a task that is restored. Those that have waited were not stuck. Under App.mu.
func (a *App) arrive(s *slot) {
	if s.pace.moved.Load() != awaited {
		return
	}
	now := time.Now().UnixMilli()
	for _, other := range a.walking() {
		if other == s || other.pace.moved.Load() != awaited {
			other.pace.moved.Store(now)
		}
	}
}

func (a *App) leave(s *slot) {
	if !s.feeds {
		return
	}
	a.mu.Lock()
	all := slices.DeleteFunc(slices.Clone(a.walking()), func(x *slot) bool { return x == s })
	a.feeding.Store(&all)
	a.mu.Unlock()
	a.stepped()
}

func (a *App) walking() []*slot {
	if all := a.feeding.Load(); all != nil {
		return *all
	}
	return nil
}

// A bound says which records may be processed now: those up to a time, and young ones.
type bound struct{ to, young int64 }

func (b bound) allows(next int64) bool { return next <= b.to || next > b.young }

// youngOnly is within every bound of the time now, and needs no look at other tasks.
func youngOnly(now int64) bound { return bound{math.MinInt64, now - stride} }

// A front has the bound of the tasks of a topology, and that of the last of them, which waits for nobody but the next.
type front struct {
	topology   string
	all, lasts bound
	last       *slot
}

func (f front) boundOf(s *slot) bound {
	if s == f.last {
		return f.lasts
	}
	return f.all
}

func (a *App) frontOf(topology string, now int64) front {
	var last *slot
	first, second := task.Never, task.Never
	for _, s := range a.walking() {
		at := s.pace.head.Load()
		if at == task.Never || s.sub.Topology != topology || a.stuck.isStuck(s) {
			continue
		}
		if at < first {
			first, second, last = at, first, s
		} else {
			second = min(second, at)
		}
	}
	widest := cmp.Or(a.strides[topology], task.Never)
	return front{topology, boundAfter(first, now, widest), boundAfter(second, now, widest), last}
}

// boundAfter is that of tasks that keep step with one whose next record is of a time.
func boundAfter(next, now, widest int64) bound {
	switch {
	case next > now: // never, or it waits for nobody
		return bound{task.Never, now - stride}
	case next < 0:
		return bound{next + stride, now - stride}
	}
	return bound{next + max(stride, min(widest, (now-next)/1000)), now - stride}
}

// stepped wakes workers whose tasks wait for others.
func (a *App) stepped() {
	if a.held.Load() && a.held.Swap(false) {
		for _, w := range a.workers {
			signal(w.wake)
		}
	}
}

// runnable returns the first slot of a worker's list that need not wait for others, -1 if there is none.
func (a *App) runnable(list []*slot, now int64) int {
	if len(list) == 0 || !list[0].feeds {
		return min(0, len(list)-1)
	}
	for range 2 {
		fronts := make([]front, 0, 8)
		for at, s := range list {
			if !s.feeds || youngOnly(now).allows(s.pace.next) {
				return at
			}
			i := slices.IndexFunc(fronts, func(f front) bool { return f.topology == s.sub.Topology })
			if i < 0 {
				i, fronts = len(fronts), append(fronts, a.frontOf(s.sub.Topology, now))
			}
			if fronts[i].boundOf(s).allows(s.pace.next) {
				return at
			}
		}
		a.held.Store(true) // whoever goes on from here tells; some may have meanwhile
	}
	return -1
}

// behind tells whether there is more for a task than it was offered.
func (s *slot) behind() bool {
	for _, in := range s.inputs() {
		if empty, _ := in.queue.empty(); !empty || in.fetched.Load() < in.end.Load() {
			return true
		}
	}
	return false
}

// inStep runs a slice of a task that others keep step with, in parts. ahead says that it has more, which
// waits for them.
func (w *worker) inStep(s *slot, now int64) (n int, ahead bool, err error) {
	to := youngOnly(now)
	// Once an input has run dry, the others must wait until refill has looked for more of it.
	for dry := s.dry(); n < w.slice && s.dry() == dry; {
		next := w.look(s, now)
		if to == youngOnly(now) && !to.allows(next) {
			to = w.app.frontOf(s.sub.Topology, now).boundOf(s)
		}
		if !to.allows(next) {
			if n > 0 {
				w.app.gathering.strides.Add(1)
			}
			return n, true, nil
		}
		done, err := s.task.Run(now, max(1, s.task.Outside(to.to, to.young, w.slice-n)))
		n += done
		if err != nil || done == 0 || s.task.Unfinished() {
			return n, false, err
		}
	}
	w.look(s, now)
	return n, false, nil
}

// look notes of when a task's next record is, and returns that. While one that has none here has more on
// the broker, others wait as before.
func (w *worker) look(s *slot, now int64) int64 {
	next := s.task.Head()
	if next == task.Never && s.behind() {
		return next
	}
	s.pace.next, s.pace.open = next, min(next, s.task.OldestCall())
	w.activate(s)
	if was := s.pace.head.Load(); w.sharesLane() || was == task.Never || was > now-stride {
		s.pace.tell(s.pace.open, now) // its own records follow in one lane, or nobody waits for it
		w.app.stepped()
	}
	return next
}

// lookAhead has the tasks of a paused worker tell of their next records. Else the first to go on would find nobody to wait for.
func (w *worker) lookAhead(now int64) {
	for _, s := range slices.Clone(w.slots) { // a failure removes them
		if s.feeds && s.listed.Load() && !s.halted() && !s.task.Unfinished() {
			if w.refill(s); !s.discarded {
				w.look(s, now)
			}
		}
	}
}

// tellOthers says how far this worker's tasks are, once the broker has what they have written: batches of
// different workers overtake each other. It is called when there is nothing else to do, and once per beat.
func (w *worker) tellOthers() {
	if w.telling.Load() {
		return
	}
	w.rest()
	var list []*slot
	var next []int64
	for _, s := range w.active {
		if s.untold() {
			list, next = append(list, s), append(next, s.pace.open)
		}
	}
	if len(list) == 0 {
		return
	}
	w.telling.Store(true)
	w.lane.Barrier(func(error) {
		now := time.Now().UnixMilli()
		for i, s := range list {
			s.pace.tell(next[i], now)
		}
		w.telling.Store(false)
		w.app.stepped()
		signal(w.wake)
	})
}

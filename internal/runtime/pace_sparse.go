// SPDX-License-Identifier: Apache-2.0

package runtime

import (
	"slices"
	"sync/atomic"
	"time"
)

// Tasks of different workers pay a round trip to the broker for each stride, however few records it has, and under
// exactly-once often a commit. Those of one worker share a lane, and pay nothing. So when the workers mostly wait for
// each other, one of them becomes the host of all tasks that keep step. It sends them home when it makes fewer strides
// than all made before: the backlog is then over, or has become work enough for several.

const (
	// sparseLook is the time over which strides are counted. After a gathering that ended within calm, the next one
	// needs looks twice as long, up to longestLook.
	sparseLook, longestLook = time.Second, time.Minute
	// leastStrides is the number in a look from which a backlog counts as one.
	leastStrides = 4
	// gatherWithin is how long the host waits for the last task, whose commit may wait for a call that hangs.
	gatherWithin = stuckAfter * time.Millisecond
)

// A gathering is the state that the workers share.
type gathering struct {
	host     atomic.Pointer[worker] // nil: tasks belong to their homes
	complete atomic.Bool            // the host has all tasks that keep step, and gets new ones. Written by it, under App.mu
	strides  atomic.Int64           // slices that have ended at the bound of their task
	look     atomic.Int64           // ns

	// The host's.
	began time.Time
	rate  float64 // of strides, before it began
}

// A tally is what has happened up to a time, or within one.
type tally struct {
	took    time.Duration
	strides int64
	busy    time.Duration // of all workers
	waited  time.Duration // of one, for tasks that its own keep step with
}

func (t tally) since(was tally) tally {
	return tally{t.took - was.took, t.strides - was.strides, t.busy - was.busy, t.waited - was.waited}
}

func (t tally) rate() float64 { return float64(t.strides) / t.took.Seconds() }

// isSparse reports whether one worker could have done the work of all in half of the time.
func (t tally) isSparse() bool {
	return t.strides >= leastStrides && t.waited > t.took/2 && t.busy < t.took/2
}

// nextLook returns the look that follows a gathering.
func nextLook(look, lasted time.Duration) time.Duration {
	if lasted >= calm {
		return sparseLook
	}
	return min(2*max(look, sparseLook), longestLook)
}

// sharesLane reports whether all tasks that keep step are this worker's.
func (w *worker) sharesLane() bool {
	g := &w.app.gathering
	return len(w.app.workers) == 1 || g.complete.Load() && g.host.Load() == w
}

func (w *worker) tally() tally {
	t := tally{took: time.Since(w.began), strides: w.app.gathering.strides.Load(), waited: w.waited}
	for _, other := range w.app.workers {
		t.busy += time.Duration(other.busy.Load())
	}
	return t
}

// watchStrides begins or ends a gathering, at the end of a look. It is called once per beat.
func (w *worker) watchStrides() {
	if len(w.app.workers) == 1 || len(w.app.walking()) == 0 && w.app.gathering.host.Load() != w {
		return
	}
	g, now := &w.app.gathering, w.tally()
	if w.checkGathered(); w.gathers && time.Since(g.began) > gatherWithin {
		w.disperse()
	}
	if w.paused { // a look across a pause has too few strides
		w.seen, w.paused = now, false
	}
	look, hosts := now.since(w.seen), w.sharesLane()
	if look.took < sparseLook || !hosts && look.took < time.Duration(g.look.Load()) {
		return
	}
	again := w.sparse && look.isSparse() // one look may have met a pause of another worker
	w.seen, w.sparse = now, look.isSparse()
	switch {
	case hosts && look.rate() < g.rate:
		w.disperse()
	case again:
		w.gather(look.rate())
	}
}

// gather makes this worker the host, unless there is one.
func (w *worker) gather(rate float64) {
	g := &w.app.gathering
	if !g.host.CompareAndSwap(nil, w) {
		return
	}
	g.began, g.rate, w.gathers = time.Now(), rate, true
	w.app.log.Info("the backlog has few records for its time: tasks that keep step move to one worker")
	w.app.placeTasks()
}

// checkGathered notes when the last task has come to the host.
func (w *worker) checkGathered() {
	if !w.gathers {
		return
	}
	a := w.app
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.ContainsFunc(a.walking(), func(s *slot) bool { return s.worker() != w }) {
		a.gathering.complete.Store(true)
		w.gathers, w.seen = false, w.tally()
	}
}

// disperse sends the host's guests home. They have been told of records that are still in its lane, which their commit waits for.
func (w *worker) disperse() {
	a, g := w.app, &w.app.gathering
	lasted := time.Since(g.began)
	w.gathers, w.sparse = false, false
	g.look.Store(int64(nextLook(time.Duration(g.look.Load()), lasted)))
	a.log.Info("tasks that keep step go back to their workers", "after", lasted)
	a.mu.Lock()
	g.complete.Store(false)
	g.host.Store(nil)
	a.mu.Unlock()
	a.placeTasks()
}

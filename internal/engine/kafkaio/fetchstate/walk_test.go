// SPDX-License-Identifier: Apache-2.0

package fetchstate

import (
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/testkit"
)

// walk is a member's life in random steps: what the goroutines of a fetcher do, in
// any order, and a cluster of two brokers with two topics of two partitions.
type walk struct {
	t   *testing.T
	rnd *rand.Rand
	s   *Set

	leads  map[assign.Partition]Leader
	awake  map[Conn]bool
	jobs   []Request // under way
	asking []string  // topics of which the leaders are being asked for
	gone   []Item    // offsets to be replaced
	owned  map[assign.Partition]bool
	begun  map[assign.Partition]bool
}

var walked = []assign.Partition{{Topic: "t", Num: 0}, {Topic: "t", Num: 1}, {Topic: "u", Num: 0}, {Topic: "u", Num: 1}}

func newWalk(t *testing.T, seed uint64) *walk {
	w := &walk{
		t: t, rnd: rand.New(rand.NewPCG(seed, 1)), s: NewSet(1000),
		leads: map[assign.Partition]Leader{}, awake: map[Conn]bool{},
		owned: map[assign.Partition]bool{}, begun: map[assign.Partition]bool{},
	}
	for i, p := range walked {
		w.leads[p] = Leader{int32(i % 2), 1}
	}
	return w
}

// did is what a fetcher does after something has happened.
func (w *walk) did() {
	effects := w.s.Effects()
	w.asking = append(w.asking, effects.Leaderless...)
	w.gone = append(w.gone, effects.OutOfRange...)
	for _, node := range effects.Nodes {
		for _, v := range []Conn{{Node: node}, {Node: node, Second: true}} {
			w.awake[v] = w.awake[v] || !w.s.Idle(v)
		}
	}
}

// idle returns the connections without a request under way.
func (w *walk) idle() []Conn {
	var free []Conn
	for _, v := range []Conn{{0, false}, {0, true}, {1, false}, {1, true}} {
		taken := false
		for i := range w.jobs {
			taken = taken || w.jobs[i].Conn == v
		}
		if !taken {
			free = append(free, v)
		}
	}
	return free
}

// pull is a turn of a connection's goroutine.
func (w *walk) pull(v Conn) {
	j := w.s.Next(v)
	w.awake[v] = false
	if j.Kind == Nothing {
		return
	}
	w.jobs = append(w.jobs, j)
}

// one picks some of the partitions.
func (w *walk) one() []assign.Partition { return []assign.Partition{walked[w.rnd.IntN(len(walked))]} }

// answer ends a job.
func (w *walk) answer() {
	at := w.rnd.IntN(len(w.jobs))
	j := w.jobs[at]
	w.jobs = append(w.jobs[:at], w.jobs[at+1:]...)
	w.awake[j.Conn] = true
	if w.rnd.IntN(10) == 0 {
		w.s.Done(&j, nil)
		return
	}
	answers := make([]*Result, len(j.items))
	for i, it := range j.items {
		switch n := w.rnd.IntN(20); {
		case w.leads[it.Partition].Node != j.Conn.Node:
			answers[i] = errorResult(kerr.NotLeaderForPartition)
		case n == 0:
			answers[i] = errorResult(kerr.OffsetOutOfRange)
		case n == 1: // left out
		case j.Kind == EpochEnds:
			answers[i] = &Result{offset: it.Offset - int64(w.rnd.IntN(2)), epoch: 1}
		case n < 8:
			answers[i] = empty(it.Offset)
		case n < 10: // markers alone
			answers[i] = brought(it.Offset, it.Offset+1)
			answers[i].Records = nil
		default:
			answers[i] = brought(it.Offset, it.Offset+1+int64(w.rnd.IntN(5)))
		}
	}
	w.s.Done(&j, answers)
}

// told ends a question for leaders, as fetcher.ask does.
func (w *walk) told() {
	at := w.rnd.IntN(len(w.asking))
	topic := w.asking[at]
	if _, _, ok := w.s.LeaderNeeded(topic, nil); !ok {
		w.asking = append(w.asking[:at], w.asking[at+1:]...)
		return
	}
	if w.rnd.IntN(5) == 0 {
		w.s.LeaderLookupFailed(topic, kerr.LeaderNotAvailable, false)
		return
	}
	id := byte(1)
	if topic == "u" {
		id = 2
	}
	w.s.SetLeaders(topic, &TopicLeaders{ID: [16]byte{id}, Partitions: []Leader{w.leads[assign.Partition{Topic: topic, Num: 0}], w.leads[assign.Partition{Topic: topic, Num: 1}]}})
}

// step lets one thing happen.
func (w *walk) step() {
	p := w.one()
	switch n := w.rnd.IntN(100); {
	case n < 3 && !w.owned[p[0]]:
		w.s.Assign(p)
		w.owned[p[0]], w.begun[p[0]] = true, false
	case n < 4 && w.owned[p[0]]:
		w.s.Drop(p)
		w.owned[p[0]] = false
	case n < 8 && w.owned[p[0]] && !w.begun[p[0]]:
		w.s.Begin(p[0], 5, int32(w.rnd.IntN(3)-1))
		w.begun[p[0]] = true
	case n < 14:
		w.s.Pause(p)
	case n < 24:
		w.s.Resume(p)
	case n < 26:
		w.s.Seek(map[assign.Partition]int64{p[0]: int64(w.rnd.IntN(20))})
	case n < 27 && len(w.gone) > 0:
		w.s.Replace(w.gone[0], int64(w.rnd.IntN(20)), -1)
		w.gone = w.gone[1:]
	case n < 28:
		l := w.leads[p[0]]
		w.leads[p[0]] = Leader{1 - l.Node, l.Epoch + 1}
	case n < 40:
		w.s.Take()
	case n < 60 && len(w.jobs) > 0:
		w.answer()
	case n < 70 && len(w.asking) > 0:
		w.told()
	default:
		if free := w.idle(); len(free) > 0 {
			if v := free[w.rnd.IntN(len(free))]; w.awake[v] {
				w.pull(v)
			}
		}
	}
	w.did()
}

// check fails if there is something to do that nobody does.
func (w *walk) check() {
	for _, v := range w.idle() {
		if w.awake[v] {
			continue
		}
		if j := w.s.Next(v); j.Kind != Nothing {
			w.t.Fatalf("%v sleeps and has this to ask: %v", v, j.asked())
		}
	}
	if ready := w.s.Pollable(); !ready {
		for _, c := range w.s.order {
			if c.isTakeable() {
				w.t.Fatalf("%v has something ahead that is not polled", c.part)
			}
		}
	}
	busy := 0
	for _, c := range w.s.order {
		if c.busy {
			busy++
		}
		under := false
		for i := range w.jobs {
			for _, it := range w.jobs[i].items {
				under = under || it.Partition == c.part && it.term == c.term
			}
		}
		if c.busy != under {
			w.t.Fatalf("%v is busy: %t, in a request: %t", c.part, c.busy, under)
		}
		if c.leaderless && !c.failed && !w.s.lookups[c.part.Topic] {
			w.t.Fatalf("nobody asks for the leader of %v", c.part)
		}
	}
	if busy != w.s.busy {
		w.t.Fatalf("%d cursors are busy, and %d counted", busy, w.s.busy)
	}
}

func TestNoConnectionSleepsWhileItHasSomethingToAsk(t *testing.T) {
	testkit.Sequential(t)
	for _, seed := range testkit.Seeds(t, 200) {
		w := newWalk(t, seed)
		for range 2000 {
			w.step()
			w.check()
		}
	}
}

// SPDX-License-Identifier: Apache-2.0

package share

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/testkit"
)

// A modelRecord is one offset of the naive model.
type modelRecord struct {
	hidden     bool // there is nothing to deliver
	finished   bool
	letter     bool // it is owed a dead letter
	posted     bool
	deliveries int16
	member     string
	until      time.Time
}

func (r *modelRecord) available() bool { return !r.hidden && !r.finished && r.member == "" }

// A world runs a core beside the model, and is its host.
type world struct {
	t       testing.TB
	rnd     *rand.Rand
	cfg     conf.Share
	now     time.Time
	core    *core
	stored  machine.Record // compaction leaves the last
	tasks   []machine.Task
	woken   bool
	batches []seglog.Placed
	model   []modelRecord
}

var theKey = key{group: "g"}

func (w *world) config(string) *conf.Share              { return &w.cfg }
func (w *world) leaderEpoch(Partition) (int32, bool)    { return 0, true }
func (w *world) epochEnd(Partition, int32) int64        { return int64(len(w.model)) }
func (w *world) changed(_ string, _ tally, offers bool) { w.woken = w.woken || offers }

func (w *world) writeDeadLetters(_ context.Context, _ key, runs []run) bool {
	for _, r := range runs {
		for o := r.first; o < r.end; o++ {
			if w.model[o].posted = true; !w.model[o].letter {
				w.t.Fatalf("a dead letter for offset %d: %+v", o, w.model[o])
			}
		}
	}
	return true
}

func newWorld(t testing.TB, seed uint64) *world {
	rnd := rand.New(rand.NewPCG(seed, 0))
	w := &world{t: t, rnd: rnd, now: time.Unix(1, 0), cfg: conf.Share{
		LockDuration: 10 * time.Second, DeliveryLimit: 2 + rnd.N[int16](5), MaxLocks: 5 + rnd.Int64N(50), Renew: true,
		DeadLetterTopic: []string{"", "dlq.g"}[seed%2],
	}}
	for len(w.model) < 200 {
		first, n, kind := int64(len(w.model)), 1+rnd.IntN(8), rnd.IntN(10)
		w.model = append(w.model, slices.Repeat([]modelRecord{{hidden: kind < 2}}, n)...)
		if kind > 0 { // else compacted away
			w.batches = append(w.batches, seglog.Placed{First: first, End: first + int64(n), Hidden: kind == 1})
		}
	}
	w.core = newCore(w)
	w.step(func(c *core) { c.reset(theKey, 0) })
	return w
}

func (w *world) queue() *queue { return w.core.queue(theKey) }

func (w *world) step(e event) { w.take(w.core.Step(w.now, e)) }

func (w *world) take(fx machine.Effects) {
	for _, r := range fx.Records {
		w.stored = r
	}
	for _, r := range fx.Replies {
		w.tasks = append(w.tasks, r.Body.(machine.Task))
	}
}

func (w *world) change(fn func(*queue)) {
	w.step(func(c *core) { c.change(w.queue(), &w.cfg, func() { fn(w.queue()) }) })
}

// fetch checks that a member gets the lowest available records, within the limits.
func (w *world) fetch(member string) (got []Acquired) {
	log := logRange{first: w.queue().next(&w.cfg), end: int64(len(w.model))}
	if log.first >= log.end {
		return nil
	}
	log.batches = slices.DeleteFunc(slices.Clone(w.batches), func(b seglog.Placed) bool { return b.End <= log.first })
	c := claim{member: member, records: 1 + w.rnd.Int64N(20), exact: w.rnd.IntN(2) == 0, batchSize: w.rnd.Int64N(10)}
	w.change(func(q *queue) { got = q.acquire(w.now, c, log, &w.cfg) })
	for _, g := range got {
		for o := g.FirstOffset; o <= g.LastOffset; o++ {
			r, lowest := &w.model[o], slices.IndexFunc(w.model, func(r modelRecord) bool { return r.available() })
			if r.deliveries++; int64(lowest) != o || r.deliveries != g.DeliveryCount {
				w.t.Fatalf("acquired %v; the lowest available offset is %d, and %d is %+v", got, lowest, o, *r)
			}
			r.member, r.until = member, w.now.Add(w.cfg.LockDuration)
		}
		if g.DeliveryCount == w.cfg.DeliveryLimit && g.DeliveryCount > 2 && countOf(got) > 1 {
			w.t.Fatalf("acquired %v: the last delivery is not alone", got)
		}
	}
	const restOfBatch = 7
	if n := countOf(got); n > c.records+restOfBatch || c.exact && n > c.records || w.queue().count(acquired) > w.cfg.MaxLocks+restOfBatch {
		w.t.Fatalf("%+v acquired %v, and %d are locked", c, got, w.queue().count(acquired))
	}
	return got
}

func (w *world) settle(r *modelRecord, kind int8) {
	if r.until = w.now.Add(w.cfg.LockDuration); kind == ackRenew {
		return
	}
	r.member, r.finished = "", kind != ackRelease || r.deliveries >= w.cfg.DeliveryLimit
	r.letter = r.finished && kind >= ackRelease && w.cfg.DeadLetterTopic != ""
}

// acknowledge names a few records near the start, which the member may not have.
func (w *world) acknowledge() {
	start := w.queue().start
	first := min(max(0, start-1+w.rnd.Int64N(20)), int64(len(w.model))-4)
	a := Ack{FirstOffset: first, LastOffset: first + w.rnd.Int64N(4)}
	member, valid := cmp.Or(w.model[a.LastOffset].member, "a"), true
	for o := first; o <= a.LastOffset; o++ {
		a.AcknowledgeTypes = append(a.AcknowledgeTypes, w.rnd.N[int8](5))
		valid = valid && (o < start || w.model[o].member == member)
	}
	if w.rnd.IntN(2) == 0 {
		a.AcknowledgeTypes = a.AcknowledgeTypes[:1]
	}
	w.change(func(q *queue) {
		if err := q.acknowledge(w.now, member, []Ack{a}, &w.cfg); (err == nil) != valid {
			w.t.Fatalf("acknowledge(%s, %v) = %v; valid: %v", member, a, err, valid)
		}
	})
	for o := max(first, start); valid && o <= a.LastOffset; o++ {
		w.settle(&w.model[o], a.AcknowledgeTypes[int(o-first)%len(a.AcknowledgeTypes)])
	}
}

func (w *world) release(ended func(*modelRecord) bool) {
	for i := range w.model {
		if r := &w.model[i]; r.member != "" && ended(r) {
			w.settle(r, ackRelease)
		}
	}
}

func (w *world) unlock(records []modelRecord) {
	for i := range records {
		if r := &records[i]; r.member != "" {
			r.member, r.deliveries = "", r.deliveries-1
		}
	}
}

func (w *world) act() {
	member := string('a' + w.rnd.Int32N(3))
	switch n := w.rnd.IntN(100); {
	case n < 25:
		w.fetch(member)
	case n < 75:
		w.acknowledge()
	case n < 82:
		w.now = w.now.Add(time.Duration(w.rnd.IntN(6)) * time.Second)
		w.take(w.core.Step(w.now, nil))
		w.release(func(r *modelRecord) bool { return !r.until.After(w.now) })
	case n < 85:
		w.step(func(c *core) { c.abandon(theKey.group, member) })
		w.release(func(r *modelRecord) bool { return r.member == member })
	case n < 87:
		got := w.fetch(member)
		w.change(func(q *queue) { q.undoAcquire(member, got) })
		for _, g := range got {
			w.unlock(w.model[g.FirstOffset : g.LastOffset+1])
		}
	case n < 90: // a crash
		w.core, w.tasks = newCore(w), nil
		if err := w.core.Replay(machine.Entry{Record: w.stored}); err != nil {
			w.t.Fatal(err)
		}
		w.take(w.core.Loaded(w.now))
		w.unlock(w.model)
	case n < 91: // retention
		logStart := min(w.queue().start+w.rnd.Int64N(10), int64(len(w.model)))
		for o := w.queue().start; o < logStart; o++ {
			w.model[o] = modelRecord{finished: true, letter: w.model[o].letter, posted: true}
		}
		w.step(func(c *core) { c.trim(w.queue(), logStart) })
	case len(w.tasks) > 0:
		task := w.tasks[0]
		w.tasks = w.tasks[1:]
		w.take(w.core.Step(w.now, task(w.t.Context())))
	}
}

func (w *world) compare() {
	q := w.queue()
	for o, want := range w.model {
		var got status
		if i := q.index(int64(o)); int64(o) < q.start {
			got.state = done
		} else if i < len(q.runs) {
			got = q.runs[i].status
		}
		switch {
		case want.hidden && got.state != acquired:
		case want.finished && got.state == done && (want.posted || !want.letter):
		case want.letter && got.state > done:
		case !want.finished && got.state < done && got.member == want.member && got.deliveries == want.deliveries:
		default:
			w.t.Fatalf("offset %d is %+v, want %+v", o, got, want)
		}
	}
}

func TestACoreWithCrashesDoesWhatARecordByRecordModelDoes(t *testing.T) {
	testkit.Sequential(t)
	for _, seed := range testkit.Seeds(t, 50) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w := newWorld(t, seed)
			for steps := 0; w.queue().start < int64(len(w.model)); steps++ {
				full := w.queue().next(&w.cfg) == blocked
				w.woken = false
				w.act()
				w.compare()
				if full && w.queue().next(&w.cfg) != blocked && !w.woken {
					t.Fatal("there is room again, and no fetch was woken")
				}
				if steps > 5000 {
					t.Fatalf("stuck at %+v", w.queue().window)
				}
			}
		})
	}
}

func TestTheWorkIsPerBatch(t *testing.T) {
	allocations := func(records int64) float64 {
		w := newWorld(t, 0)
		return testing.AllocsPerRun(10, func() {
			w.change(func(q *queue) {
				first, end := q.start, q.start+records
				q.acquire(w.now, claim{member: "a", records: 1}, logRange{first, end, []seglog.Placed{{First: first, End: end}}}, &w.cfg)
				err := q.acknowledge(w.now, "a", []Ack{{FirstOffset: first, LastOffset: end - 1, AcknowledgeTypes: []int8{ackAccept}}}, &w.cfg)
				if err != nil || len(q.runs) != 1 {
					t.Fatalf("%d runs, %v", len(q.runs), err)
				}
			})
		})
	}
	if one, many := allocations(1), allocations(maxTake); many != one {
		t.Errorf("%v allocations for a batch of %d records, %v for one record", many, maxTake, one)
	}
}

func FuzzSnapshot(f *testing.F) {
	w := newWorld(f, 1)
	for range 200 {
		w.act()
	}
	f.Add(w.stored.Value)
	f.Fuzz(func(t *testing.T, value []byte) {
		_, _ = parseKey(value)
		q, err := parseSnapshot(value)
		if err != nil {
			return
		}
		if again, err := parseSnapshot(q.snapshot(0)); err != nil || again.start != q.start || !slices.Equal(again.stored(), q.stored()) {
			t.Fatalf("%+v becomes %+v, %v", q, again, err)
		}
	})
}

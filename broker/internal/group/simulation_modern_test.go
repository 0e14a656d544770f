// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit"
)

// TestMixedSimulation runs seeds of clients of both protocols against one
// group: it is converted to and fro as they come and go, topics grow and are
// made anew, and the log fails. A partition never has two owners, and what was
// committed stays. SEED=n begins with that seed.
func TestMixedSimulation(t *testing.T) {
	testkit.Sequential(t)
	seeds := testkit.Seeds(t, testkit.Size(5, 40, 5000))
	upgrades, downgrades, granted := 0, 0, 0
	for _, seed := range seeds {
		w := runMixed(t, seed)
		if t.Failed() {
			return
		}
		upgrades, downgrades, granted = upgrades+w.upgrades, downgrades+w.downgrades, granted+w.granted
	}
	if len(seeds) > 5 && (upgrades == 0 || downgrades == 0 || granted == 0) {
		t.Errorf("%d upgrades, %d downgrades, %d partitions given: this has tested nothing", upgrades, downgrades, granted)
	}
	t.Logf("%d upgrades, %d downgrades, %d partitions given", upgrades, downgrades, granted)
}

func runMixed(t *testing.T, seed uint64) (w *mixed) {
	t.Run(fmt.Sprint("SEED=", seed), func(t *testing.T) {
		w = newMixed(t, seed)
		for range 800 {
			w.act()
		}
		w.settle()
	})
	return w
}

// mixed is a core, the log behind it, and clients that hold one request each at
// a time.
type mixed struct {
	*checkedCore
	rng     *rand.Rand
	clients []*mixedClient
	byToken map[token]*mixedRequest
	last    token
	fresh   int

	durable   []Record
	pending   [][]Record // what each step made, which is appended together
	committed uint64
	held      []reply

	assigned int32 // generation of the last assignment by a leader

	size, born byte // partitions and incarnation of topic t
	pure       bool // no classic clients: they know topics by name, so only without them t is made anew

	commits  []int64 // offsets in the order in which the core took them
	acked    int     // index in commits of the last that somebody knows of
	nextSent int64

	upgrades, downgrades, granted int // so that a test that tests nothing is seen
}

type mixedRequest struct {
	client *mixedClient
	floor  int
	offset int64
	epoch  int32
}

func newMixed(t *testing.T, seed uint64) *mixed {
	cfg := testConfig(nil)
	w := &mixed{
		checkedCore: newCheckedCore(t, cfg),
		rng:         rand.New(rand.NewPCG(seed, 8)),
		byToken:     map[token]*mixedRequest{},
		commits:     []int64{-1},
		size:        4,
		pure:        seed%4 == 0,
	}
	w.setTopics()
	for i := range 5 {
		c := &mixedClient{name: fmt.Sprint("c", i)}
		if i%2 == 1 {
			c.instance = kmsg.StringPtr(fmt.Sprint("static", i))
		}
		w.clients = append(w.clients, c)
		w.crash(c)
	}
	return w
}

func (w *mixed) setTopics() {
	w.topics = NewTopics([]Topic{{"t", [16]byte{1, w.born}, int32(w.size)}, {"u", [16]byte{2}, 3}})
	w.take(w.step(topicsEvent{w.topics})) // timers may be due
}

func (w *mixed) act() {
	c := w.clients[w.rng.IntN(len(w.clients))]
	switch n := w.rng.IntN(200); {
	case n < 120:
		w.clientActs(c)
	case n < 150:
		w.pass(time.Duration(w.rng.IntN(6000)) * time.Millisecond)
	case n < 180:
		w.appendEnds(1 + w.rng.IntN(3))
	case n < 183:
		w.appendFails()
	case n < 186:
		w.crash(c)
	case n < 189:
		w.leave(c)
	case n < 190 && w.size < 9:
		w.size++
		w.setTopics()
	case n < 191 && w.pure && w.rng.IntN(2) == 0:
		w.born, w.size = w.born+1, 4
		w.setTopics()
	case n < 195:
		w.send(nil, func(tk token) event {
			return fetchEvent{token: tk, group: "g", epoch: -1, of: []topicPartition{{"t", 0}}}
		})
	default:
		if c.id != "" && c.epoch > 0 {
			w.commit(nil, c, c.epoch-int32(w.rng.IntN(2)))
		}
	}
	w.checkOwners()
}

// checkOwners: what a member works on is its own by the book of the group.
func (w *mixed) checkOwners() {
	g := w.core.groups["g"]
	if g == nil || g.modern == nil {
		return
	}
	for _, c := range w.clients {
		m := g.modern.members[c.id]
		if m == nil || m.classic != nil != c.classic || w.passedOver(c) {
			continue
		}
		for p := range c.has {
			if !m.assigned.has(p.topic, p.partition) && !m.revoking.has(p.topic, p.partition) {
				w.t.Fatalf("%s works on %v, which is not its own\n%s", c.id, p, g.modern.dump())
			}
		}
	}
}

// passedOver reports whether a leader has assigned partitions without waiting for c. A static member stays in the group
// then, and its old generation fences it.
func (w *mixed) passedOver(c *mixedClient) bool {
	return c.classic && c.instance != nil && c.epoch < w.assigned
}

// settle ends all faults: the living must come to have all partitions.
func (w *mixed) settle() {
	for round := 0; round < 600 && !w.atRest(); round++ {
		for _, c := range w.clients {
			if c.leader && c.dealt != w.size { // it sees new partitions, and rejoins
				c.stable = false
			}
			w.clientActs(c)
			w.checkOwners()
		}
		w.appendEnds(1000)
		w.pass(500 * time.Millisecond)
	}
	w.appendEnds(1000)
	if !w.atRest() {
		g := w.core.groups["g"]
		text := fmt.Sprintf("%+v", g)
		if g != nil && g.modern != nil {
			text = g.modern.dump()
		}
		for _, c := range w.clients {
			text += fmt.Sprintf("\n%+v", *c)
		}
		w.t.Fatalf("did not come to rest: %s", text)
	}
}

func (w *mixed) atRest() bool {
	g := w.core.groups["g"]
	if g == nil || g.stateName() != "Stable" {
		return false
	}
	all := make(map[partitionID]bool)
	for _, c := range w.clients {
		if c.classic && (!c.stable || g.modern == nil && c.epoch != g.generation) || c.epoch <= 0 {
			return false
		}
		if g.modern != nil && g.modern.members[c.id] == nil || g.modern == nil && g.byID[c.id] == nil {
			return false
		}
		for p := range c.has {
			if all[p] {
				w.t.Fatalf("%v has two owners at rest", p)
			}
			all[p] = true
		}
	}
	return len(all) == int(w.topics.byName["t"].Partitions)
}

func (w *mixed) send(c *mixedClient, event func(token) event) *mixedRequest {
	w.last++
	q := &mixedRequest{client: c, floor: w.acked}
	w.byToken[w.last] = q
	if c != nil {
		c.waiting = q
	}
	ev := event(w.last)
	if e, ok := ev.(commitEvent); ok {
		q.offset, q.epoch = e.req.Topics[0].Partitions[0].Offset, e.req.Generation
	}
	w.take(w.step(ev))
	return q
}

func (w *mixed) take(fx effects) {
	for _, n := range fx.notes {
		switch n.text {
		case "classic group becomes a consumer group":
			w.upgrades++
		case "consumer group becomes a classic group":
			w.downgrades++
		case "group is stable":
			w.assigned = n.generation
		}
	}
	w.commits = append(w.commits, commitsIn(fx.records)...)
	if len(fx.records) > 0 {
		w.pending = append(w.pending, fx.records)
	}
	w.held = append(w.held, fx.replies...)
	w.release()
}

// commitsIn returns the offsets of t/0 that recs commit.
func commitsIn(recs []Record) (offsets []int64) {
	for _, r := range recs {
		if _, offset, ok := strings.Cut(describeRecord(r), "offset g t/0="); ok {
			n, _ := strconv.ParseInt(offset, 10, 64)
			offsets = append(offsets, n)
		}
	}
	return offsets
}

func (w *mixed) release() {
	held := w.held
	w.held = nil
	for _, r := range held {
		if r.after > w.committed {
			w.held = append(w.held, r)
			continue
		}
		w.deliver(r)
	}
}

func (w *mixed) pass(d time.Duration) {
	end := w.now.Add(d)
	for !w.deadline.IsZero() && !w.deadline.After(end) {
		w.now = w.deadline
		w.take(w.step(nil))
	}
	w.now = end
}

// appendEnds makes what up to n steps have written durable.
func (w *mixed) appendEnds(n int) {
	for range min(n, len(w.pending)) {
		w.durable = append(w.durable, w.pending[0]...)
		w.committed += uint64(len(w.pending[0]))
		w.pending = w.pending[1:]
	}
	w.release()
}

// appendFails loses what the last steps have written, and loads the core from
// the log.
func (w *mixed) appendFails() {
	kept := w.rng.IntN(len(w.pending) + 1)
	for _, recs := range w.pending[kept:] {
		w.commits = w.commits[:len(w.commits)-len(commitsIn(recs))]
	}
	for _, recs := range w.pending[:kept] {
		w.durable = append(w.durable, recs...)
	}
	if w.rng.IntN(3) > 0 { // the cleaner was there
		w.durable = compacted(w.durable)
	}
	w.pending, w.held, w.committed = nil, nil, 0
	for _, q := range w.byToken { // refused: COORDINATOR_LOAD_IN_PROGRESS
		if q.client != nil && q.client.waiting == q {
			q.client.waiting = nil
			q.client.tell = true
		}
	}
	clear(w.byToken)
	w.take(w.restart(slices.Clone(w.durable)))
}

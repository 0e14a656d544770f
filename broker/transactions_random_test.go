// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// TestRandomTransactions has producers write to several topics and commit offsets, in transactions of both versions. Some
// abort, some die and are replaced while the old one goes on, and requests of transactions that are over come late, when
// the next one is open. The broker is restarted now and then. A reader of committed records sees each committed
// transaction once and whole and nothing else, and is never held up in the end.
func TestRandomTransactions(t *testing.T) {
	seeds := uint64(20)
	if testkit.Long() {
		seeds = 500
	}
	for _, seed := range testkit.Seeds(t, seeds) {
		w := newTransactionWorld(t, seed)
		for range 80 {
			w.step()
		}
		w.check()
		if err := w.b.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A transactionWorld is a broker, its producers, and what they have committed.
type transactionWorld struct {
	t    *testing.T
	seed uint64
	rng  *rand.Rand
	cfg  broker.Config
	b    *broker.Broker
	c    *client

	producers map[string]*openTransaction
	late      []kmsg.Request      // of transactions that are over
	want      map[string][]string // by topic: what is committed
	offsets   map[string]int64    // by group
	next      int
}

// An openTransaction is a producer and what it has written since its last end.
type openTransaction struct {
	*transactor
	sent   map[string][]string
	offset int64
}

var transactionTopics = []string{"a", "b", "c"}

func newTransactionWorld(t *testing.T, seed uint64) *transactionWorld {
	w := &transactionWorld{
		t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 3)), cfg: transactionsConfig(vfs.NewMem()),
		producers: map[string]*openTransaction{}, want: map[string][]string{}, offsets: map[string]int64{},
	}
	w.cfg.SegmentBytes = 2000
	w.start()
	for _, topic := range transactionTopics {
		mustCreate(w.c, topic, 1)
	}
	return w
}

func (w *transactionWorld) start() {
	w.b = open(w.t, w.cfg)
	w.c = dial(w.t, w.b)
	awaitGroups(w.c)
	for _, p := range w.producers {
		p.c = w.c
	}
}

func (w *transactionWorld) step() {
	id := fmt.Sprintf("tx%d", w.rng.IntN(3))
	p := w.producers[id]
	switch n := w.rng.IntN(20); {
	case p == nil || n == 0: // a new one, whoever was there
		w.takeOver(id, p)
	case n < 11:
		w.write(p)
	case n < 16:
		w.end(p, n%3 != 0)
	case n == 16:
		if err := w.b.Close(); err != nil {
			w.t.Fatal(err)
		}
		w.start()
	default:
		w.deliverLate()
	}
}

// takeOver begins a producer with an id, and then lets the one before go on.
func (w *transactionWorld) takeOver(id string, old *openTransaction) {
	x := newTransactor(w.c, id, 1+w.rng.IntN(2))
	x.when = fmt.Sprintf("seed %d: ", w.seed)
	w.producers[id] = &openTransaction{transactor: x, sent: map[string][]string{}, offset: -1}
	if old == nil {
		return
	}
	for _, req := range []kmsg.Request{old.produceRequest("a", "of a zombie"), old.endRequest(true)} {
		if code := w.codeOf(req); code == 0 {
			w.t.Fatalf("seed %d: a fenced producer's %s was taken", w.seed, kmsg.NameForKey(req.Key()))
		}
	}
}

func (w *transactionWorld) write(p *openTransaction) {
	w.next++
	value, topic := fmt.Sprint(w.next), transactionTopics[w.rng.IntN(len(transactionTopics))]
	if w.rng.IntN(4) == 0 {
		p.offset = int64(w.next)
		p.commitOffset("g-"+p.id, "a", p.offset)
		return
	}
	late := p.produceRequest(topic, value) // its copy
	p.send(topic, value)
	p.sent[topic] = append(p.sent[topic], value)
	if p.version == 2 {
		w.late = append(w.late, late)
	}
}

func (w *transactionWorld) end(p *openTransaction, commit bool) {
	if len(p.sent) == 0 && p.offset < 0 {
		return
	}
	late := p.endRequest(commit)
	if p.version == 2 { // of version 1 nobody can tell from which transaction it is
		w.late = append(w.late, late)
	}
	p.end(commit)
	if commit {
		for topic, values := range p.sent {
			w.want[topic] = append(w.want[topic], values...)
		}
		if p.offset >= 0 {
			w.offsets["g-"+p.id] = p.offset
		}
	}
	p.sent, p.offset = map[string][]string{}, -1
}

// deliverLate sends a request that was answered long ago, by way of a retry. Whatever it is told, it changes nothing.
func (w *transactionWorld) deliverLate() {
	if len(w.late) == 0 {
		return
	}
	w.codeOf(w.late[w.rng.IntN(len(w.late))])
}

func (w *transactionWorld) codeOf(req kmsg.Request) int16 {
	switch resp := do[kmsg.Response](w.c, req).(type) {
	case *kmsg.ProduceResponse:
		return resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.EndTxnResponse:
		return resp.ErrorCode
	default:
		w.t.Fatalf("answer %T", resp)
		return 0
	}
}

func (w *transactionWorld) check() {
	w.t.Helper()
	for _, id := range slices.Sorted(maps.Keys(w.producers)) {
		w.end(w.producers[id], w.rng.IntN(2) == 0)
	}
	for _, topic := range transactionTopics {
		got, stuck := committedValues(w.c, topic)
		want := slices.Clone(w.want[topic])
		slices.Sort(want)
		slices.Sort(got)
		if stuck || !slices.Equal(got, want) {
			w.t.Fatalf("seed %d: %s has %q (stuck: %v), want %q", w.seed, topic, got, stuck, want)
		}
	}
	for group, want := range w.offsets {
		if got := stableOffset(w.c, group, "a"); got != want {
			w.t.Fatalf("seed %d: offset of %s is %d, want %d", w.seed, group, got, want)
		}
	}
}

// produceRequest is what send sends next.
func (x *transactor) produceRequest(topic, value string) *kmsg.ProduceRequest {
	version := int16(12)
	if x.version == 1 {
		version = 11
	}
	b := transactional(batchWith([]seglog.BatchOption{seglog.WithProducer(x.pid, x.epoch, x.seq[topic])}, value))
	req := produceRequest(version, -1, topic, topicID{}, 0, b)
	req.TransactionID = &x.id
	return req
}

// endRequest is what end sends next.
func (x *transactor) endRequest(commit bool) *kmsg.EndTxnRequest {
	req := withVersion(kmsg.NewPtrEndTxnRequest(), 4)
	if x.version == 2 {
		req.Version = 5
	}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = x.id, x.pid, x.epoch, commit
	return req
}

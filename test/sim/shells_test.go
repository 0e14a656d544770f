// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// shells are real instances on a real broker in memory, in real time: franz-go holds a
// commit back with a mutex while the group joins, which no bubble's time gets over.
type shells struct {
	t      *testing.T
	rng    *rand.Rand
	b      *broker.Broker
	probe  *kafkaio.Kafka
	client *kgo.Client
	apps   []*cabled
	truth  tally
	sent   int64
	most   int64 // records that may be read again, as kills went
}

// cabled is an instance with the cable that ties it to the broker.
type cabled struct {
	*engine.App
	mu    sync.Mutex
	pulls []net.Conn
	cut   bool
	// counted has the offset after the last record of each partition. Progress can't tell it after a kill: the tasks are gone.
	counted map[kafkaio.Partition]int64

	losesCommits atomic.Bool
	lostCommit   chan struct{} // capacity 1
}

func (c *cabled) noteCounted(r *plan.Current) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counted[kafkaio.Partition{Topic: r.Topic, Num: r.Partition}] = r.Raw.Offset + 1
}

// A wire is a connection of an instance.
type wire struct {
	net.Conn
	of *cabled
}

// Write takes a whole request, as franz-go writes them.
func (w wire) Write(request []byte) (int, error) {
	if !w.of.losesCommits.Load() || len(request) < 6 || kmsg.Key(binary.BigEndian.Uint16(request[4:])) != kmsg.OffsetCommit {
		return w.Conn.Write(request)
	}
	select {
	case w.of.lostCommit <- struct{}{}:
	default:
	}
	return len(request), nil
}

var errCut = errors.New("the cable is cut")

func (c *cabled) dial(b *broker.Broker) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := b.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.cut {
			return nil, errors.Join(errCut, conn.Close())
		}
		c.pulls = append(c.pulls, conn)
		return wire{conn, c}, nil
	}
}

// kill ends an instance as the end of its process does: its connections are gone, and
// the group waits for its session to end.
func (c *cabled) kill(t *testing.T) {
	c.mu.Lock()
	c.cut = true
	for _, conn := range c.pulls {
		_ = conn.Close() // some are closed
	}
	c.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = c.Close(ctx) // it tells that it could not commit
	<-c.Done()
}

const (
	shellParts   = 4
	shellSession = 2 * time.Second
)

var shellTopics = []string{"left", "right", "solo", "pass", "out"}

func newShells(t *testing.T, seed uint64) *shells {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{
		Logger: slog.New(slog.DiscardHandler), GroupMinSessionTimeout: shellSession,
	})
	if err != nil {
		t.Fatal(err)
	}
	w := &shells{t: t, rng: rand.New(rand.NewPCG(seed, 9)), b: b, truth: tally{}}
	cfg := kafkaio.Config{Brokers: b.Bootstrap(), Group: "app", Dialer: b.Dial}
	if w.probe, err = kafkaio.Open(cfg); err != nil {
		t.Fatal(err)
	}
	var topics []kafkaio.NewTopic
	for _, name := range shellTopics {
		topics = append(topics, kafkaio.NewTopic{Name: name, Partitions: shellParts, Replication: -1})
	}
	if err := w.probe.CreateTopics(t.Context(), topics); err != nil {
		t.Fatal(err)
	}
	if w.client, err = kgo.NewClient(cfg.ClientOptions()...); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *shells) start() {
	c := &cabled{counted: map[kafkaio.Partition]int64{}, lostCommit: make(chan struct{}, 1)}
	app, err := engine.Start(w.t.Context(), newProgram(true, c.noteCounted).plan, engine.Config{
		Guarantee: engine.AtLeastOnce,
		Link:      kafkaio.Config{Brokers: w.b.Bootstrap(), Dialer: c.dial(w.b)},
		Workers:   2, CommitInterval: 100 * time.Millisecond, SessionTimeout: shellSession,
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	c.App = app
	w.apps = append(w.apps, c)
}

// feed produces some records.
func (w *shells) feed(n int) { w.feedTo(shellTopics[:4], n) }

func (w *shells) feedTo(topics []string, n int) {
	var recs []*kgo.Record
	for range n {
		topic := topics[w.rng.IntN(len(topics))]
		key := fmt.Sprintf("k%d", w.rng.IntN(20))
		recs = append(recs, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte("v")})
		w.truth.add(subOf(topic), key, 1)
		w.sent++
	}
	if err := w.client.ProduceSync(w.t.Context(), recs...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

// mishap has an instance come, go or die.
func (w *shells) mishap() {
	i := w.rng.IntN(len(w.apps))
	c := w.apps[i]
	switch k := w.rng.IntN(4); {
	case k < 2 && len(w.apps) < 3 || len(w.apps) == 1:
		w.start()
		return
	case k == 2:
		w.kill(c)
	default:
		if err := c.Close(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
	}
	w.apps = append(w.apps[:i], w.apps[i+1:]...)
}

// kill kills an instance. Others may count again what it has read and not committed.
func (w *shells) kill(c *cabled) {
	committed := w.committed() // before another instance can go on
	c.kill(w.t)
	for p, next := range c.counted {
		w.most += max(next-max(committed[p].Offset, 0), 0)
	}
}

func (w *shells) inputs() []kafkaio.Partition {
	var parts []kafkaio.Partition
	for _, topic := range shellTopics[:4] {
		for n := range int32(shellParts) {
			parts = append(parts, kafkaio.Partition{Topic: topic, Num: n})
		}
	}
	return parts
}

func (w *shells) committed() map[kafkaio.Partition]kafkaio.Position {
	w.t.Helper()
	committed, err := w.probe.Committed(w.t.Context(), w.inputs())
	if err != nil {
		w.t.Fatal(err)
	}
	return committed
}

// drained waits until all input is committed.
func (w *shells) drained() {
	w.t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for limit := time.Now().Add(testkit.Patience); time.Now().Before(limit); <-tick.C {
		sum := int64(0)
		for _, pos := range w.committed() {
			sum += pos.Offset
		}
		if sum == w.sent {
			return
		}
		for _, c := range w.apps {
			if err := c.Err(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	w.t.Fatal("not all input is committed a minute later")
}

// counts folds the changelog of a store.
func (w *shells) counts(store string) map[string]int64 {
	w.t.Helper()
	topic := changelogOf(store)
	got := map[string]int64{}
	for n := range int32(shellParts) {
		p := kafkaio.Partition{Topic: topic, Num: n}
		ends, err := w.probe.Ends(w.t.Context(), []kafkaio.Partition{p})
		if err != nil {
			w.t.Fatal(err)
		}
		topics, err := w.probe.Topics(w.t.Context(), topic)
		if err != nil {
			w.t.Fatal(err)
		}
		r := w.probe.Read(p, topics[topic].ID, 0, ends[p].Offset)
		for {
			recs, _, err := r.Next(w.t.Context())
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				w.t.Fatal(err)
			}
			for _, rec := range recs {
				v, err := serde.Int64.Decode(rec.Value)
				if err != nil {
					w.t.Fatal(err)
				}
				got[string(rec.Key)] = v
			}
		}
	}
	return got
}

// check holds the counts to be the truth, or more by what was read again. It returns how many are too many.
func (w *shells) check() (over int64) {
	w.t.Helper()
	for _, store := range []string{"left", "solo"} {
		got := w.counts(store)
		for key, want := range w.truth[store] {
			if got[key] < want {
				w.t.Errorf("%s of %s is %d, and must be at least %d", store, key, got[key], want)
			}
			over += got[key] - want
		}
	}
	if over > w.most {
		w.t.Errorf("%d records too many are counted, and at most %d were read again", over, w.most)
	}
	return over
}

func (w *shells) close() {
	w.t.Helper()
	for _, c := range w.apps {
		if err := c.Close(w.t.Context()); err != nil {
			w.t.Error(err)
		}
	}
	w.client.Close()
	w.probe.Close()
	if err := w.b.Close(); err != nil {
		w.t.Error(err)
	}
}

// pause lets things go on for a while, so that faults meet different moments.
func (w *shells) pause() {
	timer := time.NewTimer(time.Duration(w.rng.IntN(400)) * time.Millisecond)
	<-timer.C
}

// TestInstancesComeAndGo runs the engine and the client as they are, against the
// broker's own coordinator: joins, leaves and kills in the middle of rebalances. A seed
// fixes what happens, not the interleaving.
func TestInstancesComeAndGo(t *testing.T) {
	for _, seed := range seeds(t, 5, 200) {
		t.Run(fmt.Sprintf("SEED=%d", seed), func(t *testing.T) {
			w := newShells(t, seed)
			defer w.close()
			w.start()
			for range 6 {
				w.feed(100)
				w.pause()
				w.feed(50)
				w.mishap()
			}
			w.feed(100)
			w.drained()
			w.check()
		})
	}
}

// A random kill seldom falls between a commit's changelog and its offsets.
func TestAKillInTheMiddleOfACommitRepeatsOnlyItsRecords(t *testing.T) {
	w := newShells(t, 1)
	defer w.close()
	w.start()
	w.feed(100)
	w.drained()
	c := w.apps[0]
	c.losesCommits.Store(true)
	w.feedTo([]string{"solo"}, 50)
	select {
	case <-c.lostCommit:
	case <-time.After(testkit.Patience):
		t.Fatal("no commit a minute later")
	}
	w.kill(c)
	w.apps = nil
	w.start()
	w.drained()
	if over := w.check(); over < 1 || over > 50 {
		t.Errorf("%d records are counted twice, want 1 to 50", over)
	}
}

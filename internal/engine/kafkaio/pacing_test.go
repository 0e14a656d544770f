// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

const restLinger = 10 * time.Millisecond

// A resting member reads a partition at each of three brokers, in a bubble. A record's offset is its number.
type resting struct {
	t      *testing.T
	writer *kgo.Client
	rests  atomic.Int64
	sent   [3]int64

	mu    sync.Mutex
	polls [][3]int64 // how many records each partition had given after each
}

// withResting runs a test when the first two partitions have had a steady flow, and a rest has just begun.
func withResting(t *testing.T, test func(*testing.T, *resting), with ...kgo.Opt) {
	synctest.Test(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		cfg := kafkaio.Config{Brokers: strings.Split(brokertest.Seeds, ","), Dialer: c.Dial, Group: "g", Linger: restLinger, Extra: with}
		r := &resting{t: t, polls: [][3]int64{{}}}
		time.Sleep(time.Minute) // all brokers serve
		create(t, open(t, cfg), "in", 3, nil)
		var err error
		if r.writer, err = kgo.NewClient(kgo.SeedBrokers(cfg.Brokers...), kgo.Dialer(c.Dial), kgo.DefaultProduceTopic("in"),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression())); err != nil {
			t.Fatal(err)
		}
		defer r.writer.Close()
		s := sitting(t, cfg, kafkaio.MemberConfig{Topics: []string{"in"}, Rested: func() { r.rests.Add(1) }})
		s.await(t, "all", owns(3))
		ctx, stop := context.WithCancel(t.Context())
		var poller sync.WaitGroup
		defer poller.Wait()
		defer stop()
		poller.Go(func() { r.poll(ctx, s) })
		for r.rests.Load() < 50 {
			time.Sleep(time.Millisecond)
			if r.send(0, 1); r.sent[0] > 10_000 {
				t.Fatal("the member does not rest")
			}
		}
		test(t, r)
	})
}

func (r *resting) poll(ctx context.Context, m kafkaio.Member) {
	for ctx.Err() == nil {
		batches, _ := m.Poll(ctx) // the tests miss records after an error
		r.mu.Lock()
		read := r.polls[len(r.polls)-1]
		for _, b := range batches {
			read[b.Partition.Num] = b.Next
		}
		r.polls = append(r.polls, read)
		r.mu.Unlock()
		m.Delivered()
	}
}

// send writes a record to each partition in turn, and waits until all else has happened that takes no time.
func (r *resting) send(partitions ...int32) {
	for _, p := range partitions {
		if err := r.writer.ProduceSync(r.t.Context(), &kgo.Record{Partition: p, Value: make([]byte, 100)}).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
		r.sent[p]++
	}
	synctest.Wait()
}

func (r *resting) read() (counts [3]int64, polls int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.polls[len(r.polls)-1], len(r.polls)
}

func TestARecordAtAnotherBrokerEndsARestAndIsPolledWithThoseBeforeIt(t *testing.T) {
	withResting(t, func(t *testing.T, r *resting) {
		r.send(2) // the writer has its connection now
		for range 20 {
			r.send(0, 1, 0, 1)
			read, before := r.read()
			if read == r.sent {
				t.Fatal("no record waits")
			}
			r.send(2)
			if read, polls := r.read(); read != r.sent || polls != before+1 {
				t.Fatalf("%d polls have given %v of %v", polls-before, read, r.sent)
			}
		}
	})
}

func TestABrokerThatFallsSilentHoldsOthersUpForHalfALinger(t *testing.T) {
	withResting(t, func(t *testing.T, r *resting) {
		time.Sleep(restLinger) // what was sent is polled
		synctest.Wait()
		r.send(0, 0)
		time.Sleep(restLinger * 3 / 2)
		synctest.Wait()
		if read, _ := r.read(); read != r.sent {
			t.Errorf("%v of %v are polled", read, r.sent)
		}
	})
}

func TestABacklogIsFetchedWithoutRests(t *testing.T) {
	withResting(t, func(t *testing.T, r *resting) {
		for range 500 {
			r.send(0)
		}
		r.send(1)
		time.Sleep(restLinger * 3 / 2)
		synctest.Wait()
		if read, _ := r.read(); read != r.sent {
			t.Errorf("%v of %v are polled", read, r.sent)
		}
	}, kgo.FetchMaxPartitionBytes(4<<10))
}

func TestAnIdleLaneSendsAtOnceUnlessItsRecordsWaitForACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := watched(t, func() {})
		txn := k.TransactionalProducer("t")
		if err := txn.Begin(t.Context()); err != nil {
			t.Fatal(err)
		}
		for l, atOnce := range map[kafkaio.Producer]bool{k.Producer(): true, txn: false} {
			acknowledged(t, l)
			d := kafkaio.NewDest("out", 0)
			if err := l.Append(d, nil, []byte("v"), 1, nil); err != nil {
				t.Fatal(err)
			}
			l.(kafkaio.PacedProducer).Idle(time.Now())
			if synctest.Wait(); d.Last() >= 0 != atOnce {
				t.Errorf("the record has the offset %d; is it to be sent at once? %v", d.Last(), atOnce)
			}
		}
	})
}

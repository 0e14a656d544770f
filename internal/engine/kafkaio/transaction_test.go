// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// withTransactions runs a test on the bundled broker and on Apache Kafka, with transactions of both versions.
func withTransactions(t *testing.T, test func(t *testing.T, cfg kafkaio.Config)) {
	for name, extra := range map[string][]kgo.Opt{"2": nil, "1": {kgo.MaxVersions(kversion.V3_9_0())}} {
		t.Run("bundled/version "+name, func(t *testing.T) {
			cfg := bundled(t)
			cfg.Transactions, cfg.Extra = true, extra
			test(t, cfg)
		})
		t.Run("kafka/version "+name, func(t *testing.T) {
			testkit.OnlyLong(t)
			test(t, kafkaio.Config{Brokers: []string{kafkatest.Shared(t).Addr}, Group: "transactions-" + name, Transactions: true, Extra: extra})
		})
	}
}

// written appends records, each value to the partition of its place.
func written(t *testing.T, l kafkaio.Producer, topic string, values ...string) {
	t.Helper()
	for i, v := range values {
		if err := l.Append(kafkaio.NewDest(topic, int32(i)), nil, []byte(v), 1, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestATransactionIsSeenWholeOrNotAtAll(t *testing.T) {
	withTransactions(t, func(t *testing.T, cfg kafkaio.Config) {
		in, out := cfg.Group+"-in", cfg.Group+"-out"
		k := open(t, cfg)
		ctx := within(t, testkit.Patience)
		create(t, k, in, 1, nil)
		info := create(t, k, out, 2, nil)
		m := sit(t, cfg, in, "")
		m.await(t, "the partition", owns(1))
		p := kafkaio.Partition{Topic: in}
		expect := func(what string, offset int64, want ...string) {
			t.Helper()
			var got []string
			for num := range int32(2) {
				at := kafkaio.Partition{Topic: out, Num: num}
				for { // Kafka writes the marker after it has answered
					ranges, err := k.Ranges(ctx, []kafkaio.Partition{at})
					if err != nil {
						t.Fatal(err)
					}
					recs, _ := read(t, k.Read(at, info.ID, 0, ranges[at].End))
					if 2*len(recs) >= len(want) {
						got = append(got, values(recs)...)
						break
					}
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", what, diff)
			}
			if at, err := k.Committed(ctx, []kafkaio.Partition{p}); err != nil || at[p].Offset != offset {
				t.Errorf("%s: offset %v is committed (%v), want %d", what, at, err, offset)
			}
		}

		l := m.k.TransactionalProducer("id-0")
		if err := l.Begin(ctx); err != nil {
			t.Fatal(err)
		}
		written(t, l, out, "a", "b")
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		l.Cut()
		written(t, l, out, "c", "d")
		expect("before the commit", 0)
		if err := l.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{p: {Offset: 3, Epoch: -1}}); err != nil {
			t.Fatal(err)
		}
		expect("after it", 3, "a", "b")
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		l.Cut()
		if err := l.Commit(ctx, m.Member, nil); err != nil {
			t.Fatal(err)
		}
		expect("after the next one", 3, "a", "c", "b", "d")
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		l.Cut()
		if err := l.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{p: {Offset: 4, Epoch: -1}}); err != nil {
			t.Fatal(err)
		}
		expect("after one of offsets alone", 4, "a", "c", "b", "d")

		written(t, l, out, "lost", "lost")
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		l.Cut()
		next := m.k.TransactionalProducer("id-0")
		if err := next.Begin(ctx); err != nil {
			t.Fatal(err)
		}
		if err := l.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{p: {Offset: 9, Epoch: -1}}); !kafkaio.Renewable(err) {
			t.Errorf("a lane commits after another one of its id has begun: %v", err)
		}
		written(t, next, out, "e", "f")
		if err := barrier(t, next); err != nil {
			t.Fatal(err)
		}
		next.Cut()
		if err := next.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{p: {Offset: 5, Epoch: -1}}); err != nil {
			t.Fatal(err)
		}
		expect("after that of another lane", 5, "a", "c", "e", "b", "d", "f")
	})
}

func TestALaneThatHasNotBegunCommitsOffsets(t *testing.T) {
	withTransactions(t, func(t *testing.T, cfg kafkaio.Config) {
		cfg.Group += "-unbegun"
		k, p := open(t, cfg), kafkaio.Partition{Topic: cfg.Group}
		ctx := within(t, testkit.Patience)
		create(t, k, p.Topic, 1, nil)
		m := sit(t, cfg, p.Topic, "")
		m.await(t, "the partition", owns(1))
		l := m.k.TransactionalProducer(cfg.Group)
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		l.Cut()
		if err := l.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{p: {Offset: 3, Epoch: -1}}); err != nil {
			t.Fatal(err)
		}
		if at, err := k.Committed(ctx, []kafkaio.Partition{p}); err != nil || at[p].Offset != 3 {
			t.Errorf("offset %v is committed (%v), want 3", at, err)
		}
	})
}

// A process that is gone has left a transaction open, and its session lasts.
func TestWhatAnInstanceHasLeftOpenIsEnded(t *testing.T) {
	withTransactions(t, func(t *testing.T, cfg kafkaio.Config) {
		k, topic := open(t, cfg), cfg.Group+"-fence"
		ctx := within(t, testkit.Patience)
		create(t, k, topic, 1, nil)
		l := k.TransactionalProducer("gone-17")
		if err := errors.Join(k.TransactionalProducer("gone-3").Begin(ctx), l.Begin(ctx)); err != nil {
			t.Fatal(err)
		}
		written(t, l, topic, "a")
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		p := kafkaio.Partition{Topic: topic}
		if ends, err := k.Ends(ctx, []kafkaio.Partition{p}); err != nil || ends[p].Offset != 0 {
			t.Fatalf("what is not committed can be read up to %v (%v)", ends[p], err)
		}
		if err := k.Fence(ctx, "gone-", 0); err != nil {
			t.Fatal(err)
		}
		for end := int64(0); end < 2; { // the record and a marker
			ends, err := k.Ends(ctx, []kafkaio.Partition{p})
			if err != nil {
				t.Fatal(err)
			}
			end = ends[p].Offset
		}
	})
}

type batchHook struct{}

func (batchHook) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {}

func TestTransactionsNeedTheEnginesOwnWayOfSending(t *testing.T) {
	for want, cfg := range map[string]kafkaio.Config{
		"kgo.DisableIdempotentWrite": {Extra: []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}},
		"kgo.WithHooks":              {Extra: []kgo.Opt{kgo.WithHooks(batchHook{})}},
		"ByRecord":                   {ByRecord: true},
	} {
		cfg.Brokers, cfg.Group, cfg.Transactions = []string{"127.0.0.1:1"}, "g", true
		if _, err := kafkaio.Open(cfg); !errors.Is(err, kafkaio.ErrNoTransactions) || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want one that names %s", err, want)
		}
	}
}

// What a transaction has written follows from records that another member reads by now.
func TestATransactionIsNotCommittedWithoutItsPartitions(t *testing.T) {
	cfg := bundled(t)
	cfg.Transactions = true
	k := open(t, cfg)
	create(t, k, "in", 1, nil)
	create(t, k, "out", 1, nil)
	m := sit(t, cfg, "in", "")
	m.await(t, "the partition", owns(1))
	ctx := within(t, testkit.Patience)
	l := m.k.TransactionalProducer("id-0")
	if err := l.Begin(ctx); err != nil {
		t.Fatal(err)
	}
	written(t, l, "out", "a")
	if err := barrier(t, l); err != nil {
		t.Fatal(err)
	}
	l.Cut()
	if err := m.Leave(ctx, false); err != nil {
		t.Fatal(err)
	}
	if err := l.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{{Topic: "in"}: {Offset: 3, Epoch: -1}}); !errors.Is(err, kafkaio.ErrGivenAway) {
		t.Errorf("the commit gives %v, want ErrGivenAway", err)
	}
	if err := k.Fence(ctx, "id-", 0); err != nil {
		t.Fatal(err)
	}
	ends, err := k.Settled(ctx, kafkaio.Partitions("out", 1), nil)
	if end := ends[kafkaio.Partition{Topic: "out"}].Offset; err != nil || end != 2 { // a record that is aborted, and the marker
		t.Errorf("the log ends at %d (%v), want 2", end, err)
	}
}

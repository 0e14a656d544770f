// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// committedReader reads from the start what is committed.
func committedReader(t testing.TB, b *broker.Broker, topic string, opts ...kgo.Opt) *kgo.Client {
	return newKgo(t, b, append(opts, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
}

// transact sends values in one transaction.
func transact(ctx context.Context, t testing.TB, cl *kgo.Client, topic string, commit kgo.TransactionEndTry, values ...string) {
	t.Helper()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, records(topic, values)...).FirstErr(); err != nil {
		t.Fatalf("produce in a transaction: %v", err)
	}
	if err := cl.EndTransaction(ctx, commit); err != nil {
		t.Fatalf("end: %v", err)
	}
}

func TestOnlyCommittedTransactionsAreRead(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Limit(time.Minute))
	defer cancel()
	disk := vfs.NewMem()
	cfg := broker.Config{Dir: "/d", Logger: slog.Default()}.On(disk)
	b := open(t, cfg)
	if _, err := kadm.NewClient(newKgo(t, b)).CreateTopic(ctx, 3, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	producer := newKgo(t, b, kgo.TransactionalID("tx"))
	var want []string
	for i := range 20 {
		commit := i%3 != 1
		values := numbered(fmt.Sprintf("%d-%v", i, commit), 5)
		transact(ctx, t, producer, "t", kgo.TransactionEndTry(commit), values...)
		if commit {
			want = append(want, values...)
		}
	}
	slices.Sort(want)
	if got := take(ctx, t, committedReader(t, b, "t"), len(want)); !cmp.Equal(got, want) {
		t.Fatalf("committed records: %s", cmp.Diff(want, got))
	}
	producer.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	b = open(t, cfg)
	if got := take(ctx, t, committedReader(t, b, "t"), len(want)); !cmp.Equal(got, want) {
		t.Fatalf("committed records after a restart: %s", cmp.Diff(want, got))
	}
	// Whoever takes over the id ends what was open.
	one, two := newKgo(t, b, kgo.TransactionalID("tx")), newKgo(t, b, kgo.TransactionalID("tx"))
	if err := one.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := one.ProduceSync(ctx, records("t", []string{"left open"})...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	transact(ctx, t, two, "t", kgo.TryCommit, "of two")
	want = append(want, "of two")
	slices.Sort(want)
	if got := take(ctx, t, committedReader(t, b, "t"), len(want)); !cmp.Equal(got, want) {
		t.Fatalf("committed records after a takeover: %s", cmp.Diff(want, got))
	}
	if err := one.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Error("a fenced producer has committed")
	}
}

// TestOffsetsAreCommittedWithTheirTransaction copies a topic with offsets in transactions, of which some are aborted:
// each value arrives once.
func TestOffsetsAreCommittedWithTheirTransaction(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Limit(time.Minute))
	defer cancel()
	b := open(t, broker.Config{})
	if _, err := kadm.NewClient(newKgo(t, b)).CreateTopics(ctx, 2, 1, nil, "in", "out"); err != nil {
		t.Fatal(err)
	}
	want := numbered("v", 300)
	if err := newKgo(t, b).ProduceSync(ctx, records("in", want)...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	sess, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.TransactionalID("copy"),
		kgo.ConsumerGroup("g"), kgo.ConsumeTopics("in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxBytes(500), kgo.FetchMaxPartitionBytes(500))
	if err != nil {
		t.Fatal(err)
	}
	defer sess.Close()
	for n, i := 0, 0; n < len(want); i++ {
		fs := sess.PollRecords(ctx, 17)
		if err := fs.Err(); err != nil {
			t.Fatal(err)
		}
		if err := sess.Begin(); err != nil {
			t.Fatal(err)
		}
		fs.EachRecord(func(r *kgo.Record) { sess.Produce(ctx, &kgo.Record{Topic: "out", Value: r.Value}, nil) })
		committed, err := sess.End(ctx, kgo.TransactionEndTry(i%4 != 2))
		if err != nil {
			t.Fatalf("end: %v", err)
		}
		if committed {
			n += fs.NumRecords()
		}
	}
	if got := take(ctx, t, committedReader(t, b, "out"), len(want)); !cmp.Equal(got, sorted(want)) {
		t.Fatalf("copied: %s", cmp.Diff(sorted(want), got))
	}
}

// TestLateRequestsDoNotChangeTheNextTransaction has requests of a client of version 1 of transactions held back by the network
// until its next transaction is open. The client has long closed their connection, and done without them.
func TestLateRequestsDoNotChangeTheNextTransaction(t *testing.T) {
	b := open(t, broker.Config{Listen: "127.0.0.1:0", OffsetsPartitions: 1})
	overTCP := func() (*client, *net.TCPConn) {
		nc, err := net.Dial("tcp", b.Endpoints()[0].Addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		return &client{t: t, nc: nc}, nc.(*net.TCPConn)
	}
	for _, commit := range []bool{true, false} {
		topic, group := fmt.Sprintf("t-%v", commit), fmt.Sprintf("g-%v", commit)
		first, _ := overTCP()
		mustCreate(first, topic, 1)
		awaitGroups(first)
		x := newTransactor(first, topic, 1)
		x.send(topic, "one")
		x.commitOffset(group, topic, 1)
		lateEnd, lateOffset := x.endRequest(commit), x.offsetRequest(group, topic, 1)
		x.c, _ = overTCP()
		x.commitOffset(group, topic, 1)
		x.end(commit)
		x.send(topic, "two")
		x.commitOffset(group, topic, 2)
		for _, late := range []kmsg.Request{lateOffset, lateEnd} {
			old, conn := overTCP()
			old.send(late)
			endLate(conn)
			_, _ = io.Copy(io.Discard, conn) // until the broker has done with it
		}
		x.send(topic, "three")
		x.end(true)
		want := []string{"one", "two", "three"}
		if !commit {
			want = want[1:]
		}
		if got, stuck := committedValues(x.c, topic); stuck || !slices.Equal(got, want) {
			t.Errorf("late end with commit=%v: read %q (stuck: %v), want %q", commit, got, stuck, want)
		}
		if got := stableOffset(x.c, group, topic); got != 2 {
			t.Errorf("late offset: committed is %d, want 2", got)
		}
	}
}

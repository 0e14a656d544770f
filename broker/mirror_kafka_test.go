// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

func TestIntegrationMirrorOfApacheKafka(t *testing.T) {
	kafka := kafkatest.Shared(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	source := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(kafka.Addr), kgo.UnknownTopicRetries(-1))...)
		must(err)
		t.Cleanup(cl.Close)
		return cl
	}
	const group = "mirrored-group"
	there, tx := kadm.NewClient(source()), source(kgo.TransactionalID("mirrored"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	_, err := there.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": new("-1")}, "t")
	must(err)
	write := func(end kgo.TransactionEndTry, prefix string) {
		leaveOpen(t, tx, numbered(prefix, 100)...)
		must(tx.EndTransaction(ctx, end))
	}
	write(kgo.TryCommit, "first")
	write(kgo.TryAbort, "aborted")
	deleted, err := there.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 40}}})
	must(cmp.Or(err, deleted.Error()))

	cfg := broker.Config{Dir: t.TempDir(), Mirror: broker.Mirror{From: []string{kafka.Addr}, Topics: "t", Groups: group}}
	b := open(t, cfg)
	take(ctx, t, newKgo(t, b, kgo.ConsumeTopics("t")), 160)
	must(b.Close())
	write(kgo.TryCommit, "second")
	moveGroup(t, there, group, 300)
	b = open(t, cfg)
	here := newKgo(t, b)
	promote(t, here, mirrors.Draining)

	read := func(cl *kgo.Client, n int) (all []string) {
		for len(all) < n {
			fetches := cl.PollFetches(ctx)
			must(fetches.Err())
			for r := range fetches.RecordsAll() {
				all = append(all, fmt.Sprint(r.Offset, ":", string(r.Value), "@", r.Timestamp.UnixMilli()))
			}
		}
		return all
	}
	committed := []kgo.Opt{kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	want := read(source(committed...), 160)
	if got := read(newKgo(t, b, committed...), 160); !slices.Equal(got, want) {
		t.Errorf("the mirror has\n%v\nand Apache Kafka\n%v", got, want)
	}
	if got := read(newKgo(t, b, append(committed, kgo.ConsumerGroup(group))...), 2); !slices.Equal(got, want[158:]) {
		t.Errorf("the group goes on with %v, want %v", got, want[158:])
	}
	if got := mustProduce(dial(t, b), "t", "new"); got != 303 {
		t.Errorf("the first record after the promotion has offset %d, want 303", got)
	}
	if got := configsSet(kadm.NewClient(here), "t"); got != "map[retention.ms:-1]" {
		t.Errorf("configs: %s", got)
	}
}

// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func TestInstancesRunToTheLastStableOffsetAndFinish(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer b.Close()
	testRunToEnd(t, b.Addr())
}

func TestIntegrationInstancesRunToTheLastStableOffsetAndFinishOnKafka(t *testing.T) {
	testRunToEnd(t, kafkatest.Shared(t).Addr)
}

func testRunToEnd(t *testing.T, addr string) {
	const in, out, keys = "to-the-end-in", "to-the-end-out", 12
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.TransactionalID(in), kgo.TransactionTimeout(10*time.Minute))
	check(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopics(ctx, 3, -1, nil, in, out)
	check(t, err)
	minute := time.Now().Truncate(time.Minute)
	send := func() {
		check(t, client.BeginTransaction())
		var records []*kgo.Record
		for i := range keys {
			records = append(records, &kgo.Record{Topic: in, Key: fmt.Append(nil, i), Value: fmt.Append(nil, "group", i%2), Timestamp: minute})
		}
		check(t, client.ProduceSync(ctx, records...).FirstErr())
	}
	for _, outcome := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		send()
		check(t, client.EndTransaction(ctx, outcome))
	}
	send() // stays open

	var mu sync.Mutex
	counts, read, written := map[string]int64{}, int64(0), int64(0)
	var instances sync.WaitGroup
	for range 2 {
		top := processor.NewTopology("to-the-end")
		minutes := kstream.From(top, topic.Of[string, string](in)).GroupBy("groups", func(_, group string) string { return group }).
			Windowed(window.Tumbling(time.Minute)).Emit(window.OnClose).Count("minutes")
		kstream.FromTable(minutes).Map(func(k window.Key[string], n opt.V[int64]) (string, int64) {
			mu.Lock()
			defer mu.Unlock()
			counts[k.Key] = n.Value
			return k.Key, n.Value
		}).To(topic.Of[string, int64](out))
		instances.Go(func() {
			cfg := millrace.Config{Brokers: []string{addr}, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}
			summary, err := millrace.RunToEnd(ctx, top, cfg, processor.End{Finish: true})
			if err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			read, written = read+summary.Read[in], written+summary.Written[out]
		})
	}
	instances.Wait()
	if diff := cmp.Diff(map[string]int64{"group0": keys / 2, "group1": keys / 2}, counts); diff != "" {
		t.Errorf("the last windows (-want +got):\n%s", diff)
	}
	if read != keys || written != 2 {
		t.Errorf("the summaries have %d records read and %d written, want %d and 2", read, written, keys)
	}
	check(t, client.EndTransaction(ctx, kgo.TryAbort))
}

// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// A longRecord is an application under exactly-once that makes a result per second of a record, as many as its value says.
type longRecord struct {
	t     *testing.T
	cl    *kgo.Client
	tries atomic.Int64 // of records
}

func withLongRecords(t *testing.T, cfg broker.Config, test func(context.Context, *longRecord)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		l := &longRecord{t: t}
		cfg.Logger = slog.New(slog.DiscardHandler)
		b, err := broker.Open(ctx, cfg)
		l.must(b, err)
		defer b.Close()
		l.cl, err = kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		l.must(l.cl, err)
		defer l.cl.Close()
		l.must(kadm.NewClient(l.cl).CreateTopics(ctx, 1, 1, nil, "in", "out"))
		l.cl.AddConsumeTopics("out")

		top := processor.NewTopology("app")
		kstream.From(top, topic.Of[string, string]("in")).
			FlatMapValues(func(v string) []string {
				l.tries.Add(1)
				n, _ := strconv.Atoi(v)
				return numbers(n)
			}).
			Peek(func(processor.Record[string, string]) { time.Sleep(time.Second) }). // the simulated work of a result
			To(topic.Of[string, string]("out"))
		app, err := processor.Start(ctx, top, processor.Config{
			Brokers: b.Bootstrap(), Client: []kgo.Opt{kgo.Dialer(b.Dial)}, Guarantee: processor.ExactlyOnce, Workers: 1, InstanceID: "i", Logger: cfg.Logger,
		})
		l.must(app, err)
		defer func() { l.must(nil, app.Close(context.WithoutCancel(ctx))) }()
		test(ctx, l)
	})
}

func numbers(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = strconv.Itoa(i)
	}
	return all
}

func (l *longRecord) must(_ any, err error) {
	if l.t.Helper(); err != nil {
		l.t.Fatal(err)
	}
}

// pass sends a record of so many seconds, and expects its results once, after so many tries. Transactions then have the time-out.
func (l *longRecord) pass(ctx context.Context, seconds int, tries int64, timeout time.Duration) {
	l.t.Helper()
	l.tries.Store(0)
	l.must(nil, l.cl.ProduceSync(ctx, &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte(strconv.Itoa(seconds))}).FirstErr())
	var got []string
	for len(got) < seconds && ctx.Err() == nil {
		l.cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, numbers(seconds)) || l.tries.Load() != tries {
		l.t.Fatalf("a record of %d s gives %d results in %d tries, want each once in %d", seconds, len(got), l.tries.Load(), tries)
	}
	described, err := kadm.NewClient(l.cl).DescribeTransactions(ctx, "app/i/0")
	l.must(described, err)
	if got := time.Duration(described["app/i/0"].TimeoutMillis) * time.Millisecond; got != timeout {
		l.t.Errorf("after a record of %d s transactions have %s, want %s", seconds, got, timeout)
	}
}

func TestARecordThatOutlastsItsTransactionGetsALongerOne(t *testing.T) {
	withLongRecords(t, broker.Config{}, func(ctx context.Context, l *longRecord) {
		l.pass(ctx, 20, 1, 30*time.Second)
		l.pass(ctx, 80, 2, 2*time.Minute)
		l.pass(ctx, 80, 1, 2*time.Minute)
		l.pass(ctx, 200, 2, 8*time.Minute)
	})
}

func TestALongerTransactionStaysWithinTheLimitOfTheCluster(t *testing.T) {
	withLongRecords(t, broker.Config{TransactionMaxTimeout: 100 * time.Second}, func(ctx context.Context, l *longRecord) {
		l.pass(ctx, 50, 2, time.Minute)
	})
}

func TestATransactionThatAnotherHasEndedDoesNotMakeTheNextOnesLonger(t *testing.T) {
	withLongRecords(t, broker.Config{}, func(ctx context.Context, l *longRecord) {
		l.pass(ctx, 20, 1, 30*time.Second)
		time.Sleep(time.Minute) // simulated: the long record lies more than a time-out back
		fence := &kmsg.InitProducerIDRequest{TransactionalID: new("app/i/0"), TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1}
		l.must(fence.RequestWith(ctx, l.cl))
		l.pass(ctx, 2, 2, 30*time.Second)
	})
}

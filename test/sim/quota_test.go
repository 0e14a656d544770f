// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// failing is a log in which every line fails the test.
type failing struct{ t *testing.T }

func (f failing) Write(line []byte) (int, error) {
	f.t.Errorf("%s", line)
	return len(line), nil
}

func TestAnApplicationUnderAQuotaSlowsDownWithoutAWarning(t *testing.T) {
	for _, c := range []struct {
		quota       string
		rate        float64
		least, most time.Duration // for 12 MB
	}{
		{"producer_byte_rate", 100_000, 100 * time.Second, 135 * time.Second},
		{"consumer_byte_rate", 100_000, 100 * time.Second, 135 * time.Second},
		{"request_percentage", 0.005, 5 * time.Second, 240 * time.Second},
		{"controller_mutation_rate", 0.05, 60 * time.Second, 240 * time.Second},
	} {
		for _, guarantee := range []processor.Guarantee{processor.AtLeastOnce, processor.ExactlyOnce} {
			t.Run(fmt.Sprint(c.quota, " ", guarantee), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					took := underQuota(t, kadm.AlterClientQuotaOp{Key: c.quota, Value: c.rate}, guarantee)
					if t.Log("took", took); took < c.least || took > c.most {
						t.Errorf("want %v to %v", c.least, c.most)
					}
				})
			})
		}
	}
}

// underQuota returns how long an application with two stores takes to pass a backlog on.
func underQuota(t *testing.T, quota kadm.AlterClientQuotaOp, guarantee processor.Guarantee) time.Duration {
	const records, size = 3000, 4000
	check := func(_ any, err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	b, err := broker.Open(ctx, broker.Config{Logger: slog.New(slog.DiscardHandler)})
	check(b, err)
	defer b.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(cl, err)
	defer cl.Close()
	adm := kadm.NewClient(cl)
	check(adm.CreateTopics(ctx, 4, 1, nil, "in", "out"))
	check(adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{quota}}}))
	random := rand.NewChaCha8([32]byte{})
	for i := range records {
		r := &kgo.Record{Topic: "in", Key: []byte(strconv.Itoa(i % 20)), Value: make([]byte, size)}
		_, _ = random.Read(r.Value)
		cl.Produce(ctx, r, nil)
	}
	check(nil, cl.Flush(ctx))
	cl.AddConsumeTopics("out")

	top := processor.NewTopology("app")
	in := kstream.From(top, topic.Of[string, []byte]("in"))
	in.To(topic.Of[string, []byte]("out"))
	in.GroupByKey().Count("a")
	in.GroupByKey().Count("b")
	start := time.Now()
	app, err := processor.Start(ctx, top, processor.Config{
		Brokers: b.Bootstrap(), Client: []kgo.Opt{kgo.Dialer(b.DialAs("User:shop"))}, Guarantee: guarantee, Workers: 2,
		Logger: slog.New(slog.NewTextHandler(failing{t}, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	check(app, err)
	defer func() { check(nil, app.Close(ctx)) }()
	for n := 0; n != records; n += cl.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records", n, records)
		}
	}
	return time.Since(start)
}

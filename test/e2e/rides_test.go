// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/examples/rides/input"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/internal/testkit/ridestest"
)

// The example's topics have fixed names, so only one test may use the shared Apache Kafka.
func sharedKafka(t *testing.T) string { return kafkatest.Shared(t).Addr }

func ownKafka(t *testing.T) string { return kafkatest.Start(t).Addr }

func bundledBroker(t *testing.T) string {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	t.Cleanup(func() { b.Close() })
	return b.Addr()
}

// A ridesCase says where examples/rides runs, and on how many hours of input.
type ridesCase struct {
	name             string
	broker           func(*testing.T) string
	instances, hours int
	onlyLong         bool
}

func TestRidesFromABacklogAreRightThroughAKill(t *testing.T) {
	t.Parallel()
	hours := testkit.Size(7, 7, 72)
	for _, c := range []ridesCase{
		{"bundled/1", bundledBroker, 1, hours, false},
		{"bundled/3", bundledBroker, 3, hours, true},
		{"kafka/1", ownKafka, 1, hours, true},
		{"kafka/3", sharedKafka, 3, hours, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := prepareRides(t, c)
			r.load()
			r.start()
			rest := r.results.Missing() * 9 / 10
			r.readUntil("a tenth of the results", func() bool { return r.results.Missing() <= rest })
			kill(t, r.running[0])
			t.Logf("killed with %d results to come", r.results.Missing())
			r.running[0] = start(t, r.running[0].Path, r.running[0].Args[1:]...)
			r.finish()
		})
	}
}

func TestRidesFedLiveAreRight(t *testing.T) {
	t.Parallel()
	hours, speed := testkit.Size(2, 2, 6), float64(testkit.Size(900, 900, 400))
	for _, c := range []ridesCase{
		{"bundled/1", bundledBroker, 1, hours, false},
		{"bundled/3", bundledBroker, 3, hours, true},
		{"kafka/1", ownKafka, 1, hours, true},
		{"kafka/3", ownKafka, 3, hours, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := prepareRides(t, c)
			r.start()
			// The first rows of the tables show when the application runs, so that the rest is no backlog.
			n := 0
			for r.history[n].Timestamp.Equal(r.history[0].Timestamp) {
				n++
			}
			r.send(r.history[:n], speed)
			r.awaitCommit(r.history[:n])
			r.send(r.history[n:], speed)
			r.finish()
		})
	}
}

// A ridesRun is examples/rides with default settings on a broker of four partitions per topic.
type ridesRun struct {
	t             *testing.T
	program, addr string
	client        *kgo.Client
	history       []*kgo.Record
	results       *ridestest.Comparison
	read          kadm.Offsets // the next offset in each partition of the outputs
	running       []*exec.Cmd
}

func prepareRides(t *testing.T, c ridesCase) *ridesRun {
	t.Helper()
	if c.onlyLong {
		testkit.OnlyLong(t)
	}
	r := &ridesRun{t: t, program: testkit.Build(t, "examples/rides"), addr: c.broker(t), running: make([]*exec.Cmd, c.instances)}
	createTopics(t, r.addr, ridestest.Inputs...)
	createTopics(t, r.addr, ridestest.Outputs...)
	end := time.Now().Truncate(time.Hour) // Apache Kafka would delete old results
	r.history = input.History(testkit.Seed(t), end.Add(-time.Duration(c.hours)*time.Hour), end)
	r.results = ridestest.Expect(t, r.history, end)
	var err error
	r.client, err = kgo.NewClient(kgo.SeedBrokers(r.addr), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.ConsumeTopics(ridestest.Outputs...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	check(t, err)
	t.Cleanup(r.client.Close)
	return r
}

// load writes the history topic by topic, the streams first. Only the drivers keep their timestamps, which date their
// tombstones; the other records get the time of the load.
func (r *ridesRun) load() {
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
	defer cancel()
	for _, topic := range ridestest.Inputs {
		var records []*kgo.Record
		for _, record := range r.history {
			if record.Topic != topic {
				continue
			}
			if topic != "drivers" {
				record.Timestamp = time.Time{}
			}
			records = append(records, record)
		}
		check(r.t, r.client.ProduceSync(ctx, records...).FirstErr())
	}
}

func (r *ridesRun) send(records []*kgo.Record, speed float64) {
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
	defer cancel()
	check(r.t, input.Send(ctx, r.client, records, speed))
}

func (r *ridesRun) start() {
	for i := range r.running {
		r.running[i] = start(r.t, r.program, "--brokers", r.addr, "--data", r.t.TempDir())
	}
}

// awaitCommit waits until the application has committed its input, of which records is all so far.
func (r *ridesRun) awaitCommit(records []*kgo.Record) {
	r.t.Helper()
	testkit.Until(r.t, "the input is committed", func() bool {
		var sum int64
		for _, topic := range ridestest.Inputs {
			sum += offsetSum(r.t.Context(), r.client, "rides", topic)
		}
		return sum == int64(len(records))
	})
}

// readUntil reads results until done. If that takes too long, it ends the test with the differences.
func (r *ridesRun) readUntil(what string, done func() bool) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testkit.Patience)
	defer cancel()
	for !done() {
		if ctx.Err() != nil {
			r.results.Check()
			r.t.Fatalf("waited %v for %s", testkit.Patience, what)
		}
		for record := range r.client.PollFetches(ctx).RecordsAll() {
			r.read.Add(kadm.Offset{Topic: record.Topic, Partition: record.Partition, At: record.Offset + 1})
			if !record.Attrs.IsControl() {
				r.results.Add(record.Topic, record.Key, record.Value)
			}
		}
	}
}

// finish waits for the expected results. To find surplus ones too, it then stops the application and reads the outputs
// to their ends.
func (r *ridesRun) finish() {
	r.t.Helper()
	r.readUntil("all results", func() bool { return r.results.Missing() == 0 })
	r.awaitCommit(r.history)
	for _, cmd := range r.running {
		check(r.t, cmd.Process.Signal(os.Interrupt))
	}
	for _, cmd := range r.running {
		check(r.t, cmd.Wait())
	}
	ends, err := kadm.NewClient(r.client).ListCommittedOffsets(r.t.Context(), ridestest.Outputs...)
	check(r.t, err)
	check(r.t, ends.Error())
	r.readUntil("the ends of the outputs", func() bool {
		done := true
		ends.Each(func(end kadm.ListedOffset) { done = done && r.read[end.Topic][end.Partition].At >= end.Offset })
		return done
	})
	r.results.Check()
}

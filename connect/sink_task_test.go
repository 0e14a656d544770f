// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/connect"
)

// telling is a sink that tells the size of each write.
type telling struct{ writes chan int }

func (s telling) Open(context.Context, *connect.Task) (connect.Writer, error) { return s, nil }
func (telling) Flush(context.Context) error                                   { return nil }
func (telling) Close() error                                                  { return nil }

func (s telling) Write(_ context.Context, records []connect.Record) error {
	s.writes <- len(records)
	return nil
}

// writesOf returns in how many writes a sink gets the records that produce sends, and how long after their sending it
// has all, on the clock of a bubble.
func writesOf(t *testing.T, partitions int32, options config, produce func(send func(bytes int))) (writes int, after time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		quiet := slog.New(slog.DiscardHandler)
		b, err := broker.Open(t.Context(), broker.Config{Logger: quiet})
		must(t, err)
		defer b.Close()
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.ProducerLinger(0),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		must(t, err)
		defer client.Close()
		_, err = kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, "in")
		must(t, err)
		options["connector.class"], options["topics"] = "telling", "in"
		sink := telling{make(chan int, 10_000)}
		w, err := connect.Start(t.Context(), connect.Config{
			Brokers: b.Bootstrap(), ClientOptions: []kgo.Opt{kgo.Dialer(b.Dial)}, Logger: quiet,
			Plugins: connect.Plugins{{Name: "telling", Value: sink}}, Connectors: connectors{"out": options},
		})
		must(t, err)
		defer w.Close()
		left := 0
		send := func(bytes int) {
			left++
			client.Produce(t.Context(), &kgo.Record{Topic: "in", Value: make([]byte, bytes)}, nil)
		}
		send(1)
		left -= <-sink.writes
		time.Sleep(time.Second + idleOffset)
		produce(send)
		sent := time.Now()
		for ; left > 0; writes++ {
			left -= <-sink.writes
		}
		after = time.Since(sent)
	})
	return writes, after
}

// idleOffset keeps a test's records apart from the sink's timers.
const idleOffset = 55 * time.Millisecond

func TestASinkGathersASteadyFlowForATenthOfItsFlushIntervalAtMost(t *testing.T) {
	for interval, gather := range map[string]time.Duration{"1h": 10 * time.Millisecond, "50ms": 5 * time.Millisecond} {
		writes, after := writesOf(t, 1, config{"offset.flush.interval.ms": interval}, func(send func(int)) {
			for range 1000 {
				time.Sleep(time.Millisecond)
				send(1)
			}
		})
		if want := int(time.Second / gather); writes < want || writes > want+3 || after > 2*gather {
			t.Errorf("flushes each %s: %d writes, want %d; the last is %v late", interval, writes, want, after)
		}
	}
}

func TestASinkDoesNotPauseInABacklog(t *testing.T) {
	for name, c := range map[string]struct {
		partitions int32
		bytes      int
	}{"more partitions than a write takes": {40, 1}, "more than a fetch brings": {1, 600_000}} {
		writes, after := writesOf(t, c.partitions, config{"consumer.override.max.poll.records": "2"}, func(send func(int)) {
			for range 40 {
				send(c.bytes)
			}
		})
		if writes < 20 || after > 30*time.Millisecond {
			t.Errorf("%s: %d writes take %v", name, writes, after)
		}
	}
}

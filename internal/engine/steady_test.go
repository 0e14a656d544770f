// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// requestCounts are those of an application's connections.
type requestCounts struct{ fetches, produces atomic.Int64 }

type countedConn struct {
	net.Conn
	*requestCounts
}

func (c countedConn) Write(frame []byte) (int, error) {
	switch kmsg.Key(binary.BigEndian.Uint16(frame[4:])) { //nolint:exhaustive // the others are not counted
	case kmsg.Fetch:
		c.fetches.Add(1)
	case kmsg.Produce:
		c.produces.Add(1)
	}
	return c.Conn.Write(frame)
}

// steadyFlow sends records at an interval through an application, on the clock of a bubble. It returns the application's
// requests and rests, and the longest way of a record to a reader of the results.
func steadyFlow(t *testing.T, linger, every time.Duration, records int) (n *requestCounts, rests int64, longest time.Duration) {
	n = new(requestCounts)
	synctest.Test(t, func(t *testing.T) {
		b := bundled(t, broker.Config{Logger: slog.New(slog.DiscardHandler)})
		b.create(t, 1, "in", "out")
		p := &process{b: target{addr: b.addr, dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := b.dial(ctx, network, address)
			return countedConn{conn, n}, err
		}}}
		copying := defined(t, func(top *processor.Topology) { kstream.From(top, plain("in")).To(plain("out")) })
		a := p.start(t, copying, func(cfg *engine.Config) {
			cfg.Link.Linger, cfg.Guarantee, cfg.CommitInterval = linger, engine.AtLeastOnce, time.Hour
		})
		cl := b.client(t, kgo.DefaultProduceTopic("in"), kgo.ProducerLinger(0), kgo.ConsumeTopics("out"))
		send := func() {
			cl.Produce(t.Context(), &kgo.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now()}, nil)
		}
		send()
		cl.PollFetches(t.Context())
		time.Sleep(time.Second)
		n.fetches.Store(0)
		n.produces.Store(0)
		var sender sync.WaitGroup
		defer sender.Wait()
		sender.Go(func() {
			for range records {
				send()
				time.Sleep(every)
			}
		})
		for left := records; left > 0; {
			cl.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { left, longest = left-1, max(longest, time.Since(r.Timestamp)) })
		}
		rests = a.Progress().FetchRests
	})
	return n, rests, longest
}

func TestASteadyFlowWaitsAtTheBrokerInsteadOfLingering(t *testing.T) {
	testkit.Repetitive(t)
	n, rests, longest := steadyFlow(t, 10*time.Millisecond, time.Millisecond, 10_000)
	if n.fetches.Load() > 1150 || n.produces.Load() > 1010 || rests < 950 || rests > 1000 {
		t.Errorf("%d fetches, %d produce requests and %d rests in 1000 lingers", n.fetches.Load(), n.produces.Load(), rests)
	}
	if longest > 15*time.Millisecond {
		t.Errorf("a record takes %v", longest)
	}
}

func TestARecordThatComesAloneDoesNotLinger(t *testing.T) {
	if _, rests, longest := steadyFlow(t, 10*time.Millisecond, 20*time.Millisecond, 50); rests > 0 || longest > 0 {
		t.Errorf("%d rests; a record takes %v", rests, longest)
	}
}

func TestWithoutLingerNoRecordWaits(t *testing.T) {
	if _, rests, longest := steadyFlow(t, kafkaio.NoLinger, time.Millisecond, 200); rests > 0 || longest > 0 {
		t.Errorf("%d rests; a record takes %v", rests, longest)
	}
}

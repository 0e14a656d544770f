// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
)

// producing is a connection that calls first before it writes its first produce request.
type producing struct {
	net.Conn
	first func()
}

func (c *producing) Write(b []byte) (int, error) {
	if c.first != nil && len(b) > 6 && kmsg.Key(binary.BigEndian.Uint16(b[4:])) == kmsg.Produce {
		c.first()
		c.first = nil
	}
	return c.Conn.Write(b)
}

// watched opens a link to a broker with the topic "out", over connections that are [producing].
func watched(t *testing.T, first func()) *kafkaio.Kafka {
	cfg := bundled(t)
	dial := cfg.Dialer
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return &producing{conn, first}, err
	}
	k := open(t, cfg)
	create(t, k, "out", 1, nil)
	return k
}

// withLanes runs a test with plain lanes and with lanes of transactions.
func withLanes(t *testing.T, test func(t *testing.T, lane func(*kafkaio.Kafka) kafkaio.Producer)) {
	t.Run("plain", func(t *testing.T) { test(t, (*kafkaio.Kafka).Producer) })
	t.Run("transactional", func(t *testing.T) {
		lanes := 0
		test(t, func(k *kafkaio.Kafka) kafkaio.Producer {
			lanes++
			l := k.TransactionalProducer(strconv.Itoa(lanes))
			if err := l.Begin(within(t, testkit.Patience)); err != nil {
				t.Fatal(err)
			}
			return l
		})
	})
}

// acknowledged writes a record to "out" and waits for the broker.
func acknowledged(t *testing.T, l kafkaio.Producer) {
	t.Helper()
	written(t, l, "out", "a record")
	if err := barrier(t, l); err != nil {
		t.Fatal(err)
	}
}

func TestALaneDoesNotWaitForTheRequestOfAnother(t *testing.T) {
	withLanes(t, func(t *testing.T, lane func(*kafkaio.Kafka) kafkaio.Producer) {
		var conns atomic.Int32
		stuck, ended := make(chan struct{}), t.Context().Done()
		k := watched(t, func() {
			if conns.Add(1) == 1 {
				close(stuck)
				<-ended
			}
		})
		written(t, lane(k), "out", "stuck")
		<-stuck
		acknowledged(t, lane(k))
	})
}

func TestManyLanesShareEightConnections(t *testing.T) {
	withLanes(t, func(t *testing.T, lane func(*kafkaio.Kafka) kafkaio.Producer) {
		var conns atomic.Int32
		k := watched(t, func() { conns.Add(1) })
		for range 20 {
			acknowledged(t, lane(k))
		}
		if conns.Load() != 8 {
			t.Errorf("20 lanes produce over %d connections", conns.Load())
		}
	})
}

// seed is a configured address that the tests' dialers resolve themselves.
const seed = "seed.invalid:9092"

func TestALaneBeginsAfterTheConfiguredAddressHasGone(t *testing.T) {
	withLanes(t, func(t *testing.T, lane func(*kafkaio.Kafka) kafkaio.Producer) {
		direct := bundled(t)
		var gone atomic.Bool
		k := open(t, kafkaio.Config{Brokers: []string{seed}, Group: "late", Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == seed && gone.Load() {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return direct.Dialer(ctx, network, direct.Brokers[0])
		}})
		create(t, k, "out", 1, nil)
		acknowledged(t, lane(k))
		gone.Store(true)
		acknowledged(t, lane(k))
	})
}

func TestEveryLaneFollowsABrokerToItsNewAddress(t *testing.T) {
	withLanes(t, func(t *testing.T, lane func(*kafkaio.Kafka) kafkaio.Producer) {
		var current atomic.Pointer[broker.Broker]
		dir := t.TempDir()
		start := func() *broker.Broker {
			b, err := broker.Open(t.Context(), broker.Config{Dir: dir, Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = b.Close() })
			current.Store(b)
			return b
		}
		old := start()
		k := open(t, kafkaio.Config{Brokers: []string{seed}, Group: "moved", Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == seed {
				address = current.Load().Addr()
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}})
		create(t, k, "out", 1, nil)
		lanes := []kafkaio.Producer{lane(k), lane(k), lane(k)}
		for _, l := range lanes {
			acknowledged(t, l)
		}
		if err := old.Close(); err != nil {
			t.Fatal(err)
		}
		start()
		for _, l := range lanes {
			acknowledged(t, l)
		}
	})
}

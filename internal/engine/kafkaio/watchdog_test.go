// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/sys/vnet"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

// A sickCluster has a broker that accepts new connections and serves none, as a frozen or isolated one does.
type sickCluster struct {
	*brokertest.Cluster
	resets bool // the broker resets the connections; else it is silent

	mu   sync.Mutex
	sick string // its address
	log  strings.Builder
}

func (c *sickCluster) setSick(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sick = address
}

func (c *sickCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c.mu.Lock()
	sick := c.sick == address
	c.mu.Unlock()
	if !sick {
		return c.Dial(ctx, network, address)
	}
	conn, _ := vnet.Pipe("client:1", vnet.Addr(address))
	if c.resets {
		return resetConn{conn}, nil
	}
	return conn, nil
}

type resetConn struct{ net.Conn }

func (resetConn) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "read", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
}

// Write takes the link's log.
func (c *sickCluster) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(b)
}

func (c *sickCluster) logged(text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Contains(c.log.String(), text)
}

func (c *sickCluster) config() kafkaio.Config {
	return kafkaio.Config{
		Brokers: strings.Split(brokertest.Seeds, ","), Group: "app", Dialer: c.dial, Transactions: true,
		Log: slog.New(slog.NewTextHandler(c, nil)),
	}
}

// Each broker in turn is the sick one, so the test meets both coordinators and the leaders. It later comes back.
func TestTransactionsGoOnWhileABrokerAcceptsConnectionsAndServesNone(t *testing.T) {
	for version, extra := range map[int][]kgo.Opt{2: nil, 1: {kgo.MaxVersions(kversion.V3_9_0())}} {
		for _, resets := range []bool{false, true} {
			t.Run(fmt.Sprintf("version %d/resets=%v", version, resets), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := &sickCluster{Cluster: brokertest.NewCluster(t), resets: resets}
					cfg := c.config()
					cfg.Extra = extra
					create(t, open(t, cfg), "in", 1, nil)
					create(t, open(t, cfg), "out", 3, nil)
					m := sit(t, cfg, "in", "")
					m.await(t, "the partition", owns(1))
					l, in, offset := m.k.TransactionalProducer("id-0"), kafkaio.Partition{Topic: "in"}, int64(0)
					commit := func() {
						t.Helper()
						ctx := within(t, 20*time.Second)
						offset++
						if err := l.Begin(ctx); err != nil {
							t.Fatal(err)
						}
						written(t, l, "out", "a", "b", "c")
						if err := barrier(t, l); err != nil {
							t.Fatal(err)
						}
						l.Cut()
						if err := l.Commit(ctx, m.Member, map[kafkaio.Partition]kafkaio.Position{in: {Offset: offset, Epoch: -1}}); err != nil {
							t.Fatal(err)
						}
						if at, err := m.k.Committed(ctx, []kafkaio.Partition{in}); err != nil || at[in].Offset != offset {
							t.Fatalf("committed: %v (%v), want %d", at, err, offset)
						}
					}
					commit()
					for id := int32(1); id <= 3; id++ {
						c.setSick(fmt.Sprintf("b%d:9092", id))
						c.Stop(id)
						commit()
						c.setSick("")
						c.Start(id)
						commit()
					}
					if !c.logged("the cluster continues without it") {
						t.Error("the log tells of no broker")
					}
				})
			})
		}
	}
}

func TestABrokerThatTheClusterListsIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &sickCluster{Cluster: brokertest.NewCluster(t)}
		create(t, open(t, c.config()), "out", 3, nil)
		c.setSick("b2:9092") // for this client alone
		cfg := c.config()
		cfg.Brokers, cfg.Transactions = []string{"b1:9092"}, false
		l := open(t, cfg).Producer()
		written(t, l, "out", "a", "b", "c")
		acked := make(chan error, 1)
		l.Barrier(func(err error) { acked <- err })
		brokertest.Await(t, "the log names the broker", func() bool { return c.logged("waiting for a broker") && c.logged("broker=b2:9092") })
		c.setSick("")
		if err := <-acked; err != nil || c.logged("continues without it") {
			t.Errorf("%v, or the broker was abandoned", err)
		}
	})
}

// SPDX-License-Identifier: Apache-2.0

// Package brokertest runs a broker cluster inside the test process, for testing clients. Disks and network are in
// memory, so that it works in a testing/synctest bubble.
package brokertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/sys/vnet"
)

// Seeds are the addresses of the first three brokers, for clients that use [Cluster.Dial].
const Seeds = "b1:9092,b2:9092,b3:9092"

// A Cluster is a set of brokers with ids from 1. Automatic preferred leader election is off.
type Cluster struct {
	// Racks gives the rack of each broker. A change takes effect when the broker starts.
	Racks map[int32]string

	t       testing.TB
	brokers map[int32]*broker.Broker
	disks   map[int32]*vfs.CrashMem

	mu      sync.Mutex
	sockets map[string]*vnet.Listener

	network *network // nil unless the cluster comes from [NewFaultyCluster]
}

// NewCluster starts the brokers 1, 2 and 3 in the given racks, if any. They live as long as the test.
func NewCluster(t testing.TB, racks ...string) *Cluster {
	t.Helper()
	return newCluster(t, nil, racks)
}

func newCluster(t testing.TB, n *network, racks []string) *Cluster {
	t.Helper()
	c := &Cluster{
		Racks: map[int32]string{}, t: t, network: n,
		brokers: map[int32]*broker.Broker{}, disks: map[int32]*vfs.CrashMem{}, sockets: map[string]*vnet.Listener{},
	}
	for i, rack := range racks {
		c.Racks[int32(i+1)] = rack
	}
	t.Cleanup(func() {
		for id := range c.brokers {
			c.Stop(id)
		}
	})
	c.Start(1, 2, 3)
	return c
}

// Start opens new or stopped brokers at the same time, and waits until they have joined.
func (c *Cluster) Start(ids ...int32) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	var opening sync.WaitGroup
	opened, errs := make([]*broker.Broker, len(ids)), make([]error, len(ids))
	for i, id := range ids {
		cfg := c.config(id)
		onDisk := vfs.NewContext(ctx, c.disks[id])
		opening.Go(func() { opened[i], errs[i] = broker.Open(onDisk, cfg) })
	}
	opening.Wait()
	for i, id := range ids {
		if errs[i] == nil {
			c.brokers[id] = opened[i]
		}
	}
	if err := errors.Join(errs...); err != nil {
		c.t.Fatalf("start brokers %v: %v", ids, err)
	}
}

// Stop closes a broker, if it is running. Its disk is kept.
func (c *Cluster) Stop(id int32) {
	if b := c.brokers[id]; b != nil {
		_ = b.Close() // a broker that was removed from the cluster may have failed already
		delete(c.brokers, id)
	}
}

// FillDisk makes a broker's disk full.
func (c *Cluster) FillDisk(id int32) { c.disks[id].Limit(1) }

// AwaitExit waits until a broker that was removed from the cluster fails, and then closes it as its process would. It
// does nothing if the broker is not running.
func (c *Cluster) AwaitExit(id int32) {
	c.t.Helper()
	if b := c.brokers[id]; b != nil {
		select {
		case <-b.Failed():
		case <-time.After(time.Minute):
			c.t.Fatalf("broker %d goes on", id)
		}
	}
	c.Stop(id)
}

func (c *Cluster) config(id int32) broker.Config {
	if c.disks[id] == nil {
		c.disks[id] = vfs.NewCrashMem()
	}
	var peers []string
	for i := range max(3, id) {
		peers = append(peers, fmt.Sprint("b", i+1))
	}
	host := peers[id-1]
	return broker.Config{
		Dir: "/data", Listen: host + ":9092", ListenFunc: c.listen,
		Logger: slog.New(slog.DiscardHandler), OffsetsPartitions: 2, TransactionPartitions: 2,
		Cluster: broker.Cluster{Peers: peers, Addr: host, Rack: c.Racks[id], Secret: "a secret for the tests", Dial: c.dialer(host), PreferredLeaderInterval: -1},
	}
}

func (c *Cluster) listen(_, addr string) (net.Listener, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sockets[addr] = vnet.Listen(addr)
	return c.sockets[addr], nil
}

// Dial connects to a broker.
func (c *Cluster) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return c.dialer(client)(ctx, network, addr)
}

func (c *Cluster) connect(ctx context.Context, _, addr string) (net.Conn, error) {
	c.mu.Lock()
	socket := c.sockets[addr]
	c.mu.Unlock()
	if socket != nil {
		if conn, err := socket.Dial(ctx); err == nil {
			return conn, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: cmp.Or[error](ctx.Err(), syscall.ECONNREFUSED)}
}

// Await polls until the function ok returns true. It fails the test if that takes more than a minute.
func Await(t testing.TB, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); !ok(); {
		if (<-tick.C).After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

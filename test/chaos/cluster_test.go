// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit"
)

// patience limits every wait for which no time is promised.
const patience = testkit.Patience

// A cluster has the brokers of one test.
type cluster struct {
	t       *testing.T
	binary  string
	seed    uint64
	rng     *rand.Rand // for the goroutine of the test
	dir     string     // logs and disks; it stays after a failure
	network *network   // nil on loopback
	nodes   []*node    // the members
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, binary: thisBuild(t), seed: testkit.Seed(t)}
	var err error
	c.rng = c.rand(0)
	c.dir, err = os.MkdirTemp("", "chaos-") //nolint:usetesting // the logs of a failed test stay
	must(t, err)
	t.Logf("logs and data are in %s, and stay there after a failure", c.dir)
	t.Cleanup(func() {
		if !t.Failed() {
			must(t, os.RemoveAll(c.dir))
		}
	})
	return c
}

// rand returns one of the seed's streams of numbers.
func (c *cluster) rand(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(c.seed, stream)) }

// clock returns the time of day, by which an event is found in the brokers' logs.
func clock() string { return time.Now().Format("15:04:05.000") }

func (c *cluster) note(format string, args ...any) {
	c.t.Helper()
	c.t.Logf("%s %s", clock(), fmt.Sprintf(format, args...))
}

// add makes the place of a further broker, and does not start it.
func (c *cluster) add() *node {
	n := &node{c: c, id: 1, binary: c.binary}
	if len(c.nodes) > 0 {
		n.id = c.nodes[len(c.nodes)-1].id + 1
	}
	n.disk = filepath.Join(c.dir, fmt.Sprintf("disk%d", n.id))
	must(c.t, os.Mkdir(n.disk, 0o700))
	if c.network == nil {
		// No outgoing connection has this address, so none takes the ports while the broker is down.
		n.host = newHost(c.t, fmt.Sprintf("127.%d.%d.%d", 1+rand.N(250), rand.N(250), n.id), false)
		n.addr, n.peer = freeAddrs(c.t, n.host.ip)
	} else {
		n.host = c.network.plug(n.id)
		n.addr, n.peer = n.host.ip+":9092", n.host.ip+":9093"
		n.mountDisk(diskBytes(c.t))
		c.t.Cleanup(func() {
			if c.t.Failed() {
				must(c.t, os.CopyFS(n.disk+"-copy", os.DirFS(n.data())))
			}
			must(c.t, syscall.Unmount(n.disk, 0))
		})
	}
	var err error
	n.client, err = kgo.NewClient(kgo.SeedBrokers(n.addr), kgo.DialTimeout(time.Second))
	must(c.t, err)
	c.t.Cleanup(func() {
		if c.t.Failed() && n.running() { // the stacks of its goroutines go to its log
			n.signal(syscall.SIGCONT)
			n.signal(syscall.SIGQUIT)
			_ = n.wait()
		}
		kill(n)
		n.client.Close()
	})
	c.nodes = append(c.nodes, n)
	return n
}

func freeAddrs(t *testing.T, ip string) (string, string) {
	t.Helper()
	first, err := net.Listen("tcp", ip+":0")
	must(t, err)
	defer first.Close()
	second, err := net.Listen("tcp", ip+":0")
	must(t, err)
	defer second.Close()
	return first.Addr().String(), second.Addr().String()
}

// peers returns the value of --cluster that lists all members.
func (c *cluster) peers() string {
	var peers []string
	for _, n := range c.nodes {
		peers = append(peers, n.peer)
	}
	return strings.Join(peers, ",")
}

// found starts a new cluster of three brokers.
func (c *cluster) found() {
	for range 3 {
		c.add()
	}
	for _, n := range c.nodes {
		n.peers = c.peers()
		n.start()
	}
	c.awaitInSync()
}

// others returns all members but one.
func (c *cluster) others(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(other *node) bool { return other == n })
}

// await asks until condition returns nil, and ends the test with its last error at the limit.
func (c *cluster) await(what string, limit time.Duration, condition func(context.Context) error) {
	c.t.Helper()
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(limit); ; <-ticker.C {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		err := condition(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s waited %v for %s: %v", clock(), limit, what, err)
		}
	}
}

// ask sends a request to this broker and no other.
func (n *node) ask() kmsg.Requestor { return n.client.SeedBrokers()[0] }

func (n *node) metadata(ctx context.Context) (*kmsg.MetadataResponse, error) {
	return kmsg.NewPtrMetadataRequest().RequestWith(ctx, n.ask())
}

func (c *cluster) awaitInSync() {
	c.t.Helper()
	c.await("all replicas to be in sync", patience, c.inSync)
}

// inSync returns nil if each member knows all members, and says that all replicas of all partitions are in sync.
func (c *cluster) inSync(ctx context.Context) error {
	for _, n := range c.nodes {
		m, err := n.metadata(ctx)
		if err != nil {
			return fmt.Errorf("%v: %w", n, err)
		}
		if len(m.Brokers) != len(c.nodes) {
			return fmt.Errorf("%v knows %d brokers", n, len(m.Brokers))
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 || p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
					err = errors.Join(err, fmt.Errorf("%v says of %s/%d: leader %d, replicas %v, in sync %v, error code %d",
						n, *t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR, p.ErrorCode))
				}
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

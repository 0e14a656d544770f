// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/sys/vnet"
)

const clusterSecret = "a secret for the tests"

var errRefusedDial error = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// A site has the brokers of a cluster in a bubble: their disks, and a network whose links can be cut.
type site struct {
	t     *testing.T
	peers []string
	tune  func(id int32, cfg *broker.Config)

	brokers map[int32]*broker.Broker
	disks   map[int32]*vfs.CrashMem

	mu      sync.Mutex
	sockets map[string]*vnet.Listener
	away    map[string]bool       // hosts that reach no other broker, and that none reaches
	conns   map[string][]net.Conn // between brokers, by the hosts of both ends
}

func hostOf(id int32) string { return fmt.Sprint("b", id) }

func newSite(t *testing.T, n int32) *site {
	s := &site{
		t: t, tune: func(int32, *broker.Config) {}, brokers: map[int32]*broker.Broker{}, disks: map[int32]*vfs.CrashMem{},
		sockets: map[string]*vnet.Listener{}, away: map[string]bool{}, conns: map[string][]net.Conn{},
	}
	for id := range n {
		s.peers = append(s.peers, hostOf(id+1))
	}
	t.Cleanup(func() {
		for id := range s.brokers {
			s.stop(id)
		}
	})
	return s
}

// inCluster runs a test in a bubble with three brokers.
func inCluster(t *testing.T, test func(t *testing.T, s *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		s.start(1, 2, 3)
		test(t, s)
	})
}

func (s *site) listen(_, addr string) (net.Listener, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sockets[addr] = vnet.Listen(addr)
	return s.sockets[addr], nil
}

// dialFrom returns the dialer of a broker's host, or with "" that of clients.
func (s *site) dialFrom(from string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		to, _, _ := net.SplitHostPort(addr)
		s.mu.Lock()
		socket, cut := s.sockets[addr], from != "" && (s.away[from] || s.away[to])
		s.mu.Unlock()
		if cut {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if socket == nil {
			return nil, errRefusedDial
		}
		nc, err := socket.Dial(ctx)
		if err != nil {
			return nil, cmp.Or(ctx.Err(), errRefusedDial)
		}
		if from != "" {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.conns[from], s.conns[to] = append(s.conns[from], nc), append(s.conns[to], nc)
		}
		return nc, nil
	}
}

// cut takes a broker away from the others, or gives it back. Clients still reach it.
func (s *site) cut(id int32, away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.away[hostOf(id)] = away
	for _, nc := range s.conns[hostOf(id)] {
		nc.Close()
	}
	delete(s.conns, hostOf(id))
}

func (s *site) config(id int32) broker.Config {
	if s.disks[id] == nil {
		s.disks[id] = vfs.NewCrashMem()
	}
	cfg := broker.Config{
		Dir: "/data", Listen: hostOf(id) + ":9092", ListenFunc: s.listen, Logger: quiet, OffsetsPartitions: 2, TransactionPartitions: 2,
		Cluster: broker.Cluster{Peers: s.peers, Addr: hostOf(id), Secret: clusterSecret, Dial: s.dialFrom(hostOf(id)), PreferredLeaderInterval: -1},
	}.On(s.disks[id])
	s.tune(id, &cfg)
	return cfg
}

// start opens brokers at the same time. If they form a new cluster, it returns when all replicas are in sync:
// the first broker that serves creates the internal topics, and the others join their ISRs a moment later.
func (s *site) start(ids ...int32) {
	s.t.Helper()
	forms := len(s.disks) == 0 && len(ids) > 1
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	opened, errs := make([]*broker.Broker, len(ids)), make([]error, len(ids))
	for i, id := range ids {
		cfg := s.config(id)
		wg.Go(func() { opened[i], errs[i] = broker.Open(ctx, cfg) })
	}
	wg.Wait()
	for i, id := range ids {
		if errs[i] == nil {
			s.brokers[id] = opened[i]
		}
	}
	s.must(errors.Join(errs...))
	if forms {
		for _, id := range ids {
			await(s.t, 0, func() int { return s.lacking(id, len(ids)) })
		}
	}
}

// lacking counts the partitions that a broker tells of with fewer than n replicas in sync.
func (s *site) lacking(id int32, n int) (partitions int) {
	c := s.at(id)
	defer c.nc.Close()
	for _, t := range do[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 12}).Topics {
		for _, p := range t.Partitions {
			if len(p.ISR) < n {
				partitions++
			}
		}
	}
	return partitions
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) stop(id int32) {
	if err := s.brokers[id].Close(); err != nil {
		s.t.Errorf("close broker %d: %v", id, err)
	}
	delete(s.brokers, id)
}

// crash ends brokers without a word to the others. Their disks lose some of what was not synced.
func (s *site) crash(ids ...int32) {
	for _, id := range ids {
		s.cut(id, true)
	}
	for _, id := range ids {
		s.disks[id] = s.disks[id].Crash(rand.New(rand.NewPCG(1, uint64(id))))
	}
	for _, id := range ids {
		s.stop(id)
	}
	for _, id := range ids {
		s.cut(id, false)
	}
}

// at returns a connection to one broker.
func (s *site) at(id int32) *client { return dial(s.t, s.brokers[id]) }

func (s *site) client(opts ...kgo.Opt) *kgo.Client {
	s.t.Helper()
	var seeds []string
	for _, b := range s.brokers {
		seeds = append(seeds, b.Addr())
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.Dialer(s.dialFrom("")), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}, opts...)...)
	s.must(err)
	s.t.Cleanup(cl.Close)
	return cl
}

// create creates a topic whose partitions have the given replicas.
func (s *site) create(name string, configs map[string]string, replicas ...[]int32) {
	s.t.Helper()
	rt := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for i, ids := range replicas {
		rt.ReplicaAssignment = append(rt.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: ids})
	}
	for name, value := range configs {
		rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	resp := do[*kmsg.CreateTopicsResponse](s.at(replicas[0][0]), &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{rt}})
	s.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// state returns partition 0 of a topic as a broker tells it.
func (s *site) state(id int32, topic string) string {
	c := s.at(id)
	defer c.nc.Close()
	req := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	p := do[*kmsg.MetadataResponse](c, req).Topics[0].Partitions[0]
	return fmt.Sprintf("leader %d of %v, isr %v", p.Leader, p.Replicas, slices.Sorted(slices.Values(p.ISR)))
}

// await lets simulated time pass until got returns want.
func await[T comparable](t *testing.T, want T, got func() T) {
	t.Helper()
	for range 600 {
		if synctest.Wait(); got() == want {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatalf("after a minute: %v; want %v", got(), want)
}

func (s *site) awaitState(id int32, topic, want string) {
	s.t.Helper()
	await(s.t, want, func() string { return s.state(id, topic) })
}

// awaitRecords waits until a leader shows exactly the values.
func (s *site) awaitRecords(id int32, topic string, want ...string) {
	s.t.Helper()
	c := s.at(id)
	await(s.t, fmt.Sprint(want), func() string { return fmt.Sprint(readAll(c, topic)) })
}

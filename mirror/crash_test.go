// SPDX-License-Identifier: Apache-2.0

package mirror_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/brokertest"
	"github.com/millrace/millrace/mirror"
)

// A plug is the network of a process. Once it is pulled, the process is as good as killed.
type plug struct {
	requests atomic.Int64 // that are left before it is pulled
	pulled   chan struct{}
	pull     func()
}

func newPlug(requests int64) *plug {
	p := &plug{pulled: make(chan struct{})}
	p.pull = sync.OnceFunc(func() { close(p.pulled) })
	p.requests.Store(requests)
	return p
}

func (p *plug) isPulled() bool {
	select {
	case <-p.pulled:
		return true
	default:
		return false
	}
}

func (p *plug) into(f mirror.Flow, source, target *site) mirror.Flow {
	through := func(dial dialer) []kgo.Opt {
		return []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if p.isPulled() {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return plugged{conn, p}, nil
		})}
	}
	f.Source.ClientOptions, f.Target.ClientOptions = through(source.dial), through(target.dial)
	return f
}

type plugged struct {
	net.Conn
	plug *plug
}

func (c plugged) Write(b []byte) (int, error) {
	if c.plug.requests.Add(-1) == 0 {
		c.plug.pull()
	}
	if c.plug.isPulled() {
		return 0, &net.OpError{Op: "write", Err: syscall.ECONNRESET}
	}
	return c.Conn.Write(b)
}

func TestCrashesLoseNothingAndGroupsGoOnExactly(t *testing.T) {
	for _, seed := range testkit.Seeds(t, testkit.Size(1, 1, 25)) {
		for name, transactions := range map[string]mirror.Transactions{"transactions": mirror.Always, "none": mirror.Never} {
			t.Run(fmt.Sprintf("%s SEED=%d", name, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { crashes(t, rand.New(rand.NewPCG(seed, 0)), transactions) })
			})
		}
	}
}

const crashPartitions = 3

// crashes mirrors two clusters of three brokers both ways under load, while mirrors die at any request and brokers restart.
func crashes(t *testing.T, r *rand.Rand, transactions mirror.Transactions) {
	clusters := []*brokertest.Cluster{brokertest.NewCluster(t), brokertest.NewCluster(t)}
	west, east := siteAt(t, "west", brokertest.Seeds, clusters[0].Dial), siteAt(t, "east", brokertest.Seeds, clusters[1].Dial)
	f := flow(west, east)
	f.Transactions, f.CommitInterval, f.CheckpointInterval = transactions, 200*time.Millisecond, time.Second

	ctx, stopLoad := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stopLoad()
	for _, s := range []*site{west, east} {
		s.create("orders", crashPartitions)
		r := rand.New(rand.NewPCG(r.Uint64(), 0))
		load.Go(func() { s.trade(ctx, r) })
	}
	for range 8 {
		power, back := newPlug(30+r.Int64N(400)), both(f)[1]
		p := start(t, power.into(f, west, east), power.into(back, east, west))
		if r.IntN(3) == 0 {
			pass(time.Duration(r.IntN(1000)) * time.Millisecond)
			c, id := clusters[r.IntN(2)], 1+r.Int32N(3)
			c.Stop(id)
			pass(time.Second)
			c.Start(id)
		}
		<-power.pulled
		load.Go(p.stop)
	}
	stopLoad()
	load.Wait()

	start(t, both(f)...)
	for _, pair := range [][2]*site{{west, east}, {east, west}} {
		for partition := range int32(crashPartitions) {
			checkCopy(t, r, pair[0], pair[1], partition, transactions != mirror.Never)
		}
	}
}

// trade writes transactions until ctx ends, and aborts some.
func (s *site) trade(ctx context.Context, r *rand.Rand) {
	client := s.connect(kgo.TransactionalID("shop"), kgo.ProducerLinger(0))
	for n := 0; ctx.Err() == nil; pass(time.Duration(r.IntN(200)) * time.Millisecond) {
		err := client.BeginTransaction()
		for i := r.IntN(5); i >= 0 && err == nil; i-- {
			n++
			err = client.ProduceSync(s.t.Context(), &kgo.Record{Topic: "orders", Partition: r.Int32N(crashPartitions), Value: fmt.Append(nil, s.Alias, n)}).FirstErr()
		}
		if client.EndTransaction(s.t.Context(), err == nil && r.IntN(4) > 0) != nil {
			client.Close()
			client = s.connect(kgo.TransactionalID("shop"), kgo.ProducerLinger(0))
		}
	}
}

// checkCopy compares a partition with its copy, and translates an offset from each to the other.
func checkCopy(t *testing.T, r *rand.Rand, from, to *site, partition int32, once bool) {
	name := from.Alias + ".orders"
	firsts := func(values []string) (kept []string) {
		seen := map[string]bool{}
		for _, v := range values {
			if once || !seen[v] {
				seen[v], kept = true, append(kept, v)
			}
		}
		return kept
	}
	await(t, fmt.Sprint("difference of ", name, partition), "", func() string {
		if got, want := fmt.Sprint(firsts(valuesOf(to.read(name, partition)))), fmt.Sprint(valuesOf(from.read("orders", partition))); got != want {
			return got + " is not " + want
		}
		return ""
	})
	originals, copies := from.read("orders", partition), to.read(name, partition)
	if len(originals) == 0 {
		t.Fatalf("partition %d of %s is empty", partition, from.Alias)
	}
	group, offset := fmt.Sprint(from.Alias, partition), r.Int64N(originals[len(originals)-1].Offset+2)
	from.commit(group, "orders", partition, offset)
	await(t, "unread copies", valuesFrom(originals, offset), func() []string { return firsts(to.unread(group, name, partition)) })
	if once {
		group, offset = group+"-back", r.Int64N(copies[len(copies)-1].Offset+2)
		to.commit(group, name, partition, offset)
		await(t, "unread originals", valuesFrom(copies, offset), func() []string { return from.unread(group, "orders", partition) })
	}
}

// loseTail creates a topic on the brokers 1 and 2, and has it lose what the second call of change writes.
func loseTail(s *site, c *brokertest.Cluster, topic string, change func()) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "unclean.leader.election.enable", Value: new("true")}, {Name: "min.insync.replicas", Value: new("1")}},
	}}
	must(req.RequestWith(s.t.Context(), s.client))(s.t)
	change()
	c.Stop(2)
	change()
	c.Stop(1)
	c.Start(2)
}

func TestRecordsThatAnUncleanElectionTakesAreTold(t *testing.T) {
	for _, loser := range []string{"orders", "west.orders"} {
		synctest.Test(t, func(t *testing.T) {
			c := brokertest.NewCluster(t)
			three := siteAt(t, "west", brokertest.Seeds, c.Dial)
			west, east := three, newSite(t, "east")
			if loser != "orders" {
				west, east, three.Alias = newSite(t, "west"), three, "east"
				west.create("orders", 1)
			}
			var written []string
			loseTail(three, c, loser, func() {
				written = append(written, fmt.Sprint("before", len(written)))
				west.write("orders", written[len(written)-1])
				p := start(t, flow(west, east))
				east.awaitValues("west.orders", written...)
				p.stop()
			})
			must(0, west.connect().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}, &kgo.Record{Topic: "orders", Value: []byte("y")}).FirstErr())(t)
			start(t, flow(west, east)).awaitLine(t, "has lost records")
			east.awaitValues("west.orders", "before0", "before1", "x", "y") // on a source that has lost before1, x has its offset
		})
	}
}

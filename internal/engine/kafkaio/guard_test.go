// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
)

// cable is a connection over a network that may be cut: what is written then waits in the kernel.
type cable struct {
	net.Conn
	cut     *atomic.Bool
	waits   atomic.Bool // a produce request, in the kernel
	discard atomic.Bool // it will be thrown away when the connection is closed
	dropped chan struct{}
}

func (c *cable) Write(b []byte) (int, error) {
	if !c.cut.Load() {
		return c.Conn.Write(b)
	}
	if b[4] == 0 && b[5] == 0 {
		c.waits.Store(true)
	}
	return len(b), nil
}

func (c *cable) SetLinger(sec int) error {
	c.discard.Store(sec == 0)
	return nil
}

func (c *cable) Close() error {
	if c.waits.CompareAndSwap(true, false) && c.discard.Load() {
		c.dropped <- struct{}{}
	}
	return c.Conn.Close()
}

// A request that waits in the kernel for a network that is cut would arrive when that is mended,
// whoever has the tasks by then: it is thrown away when the session may be over.
func TestWhatACutNetworkHoldsBackNeverArrives(t *testing.T) {
	cfg := bundled(t, func(cfg *broker.Config) { cfg.GroupMinSessionTimeout = time.Second })
	create(t, open(t, cfg), "cut", 1, nil)
	var cut atomic.Bool
	dropped := make(chan struct{}, 100)
	way := cfg.Dialer
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := way(ctx, network, address)
		return &cable{Conn: conn, cut: &cut, dropped: dropped}, err
	}
	silent := make(chan struct{}, 1)
	s := sitting(t, cfg, kafkaio.MemberConfig{
		Topics: []string{"cut"}, SessionTimeout: time.Second, Silent: func() { silent <- struct{}{} },
	})
	s.await(t, "the partition", owns(1))
	l, d := s.k.Producer(), kafkaio.NewDest("cut", 0)
	send := func() {
		if err := l.Append(d, nil, []byte("v"), 1, nil); err != nil {
			t.Fatal(err)
		}
	}
	send()
	if err := barrier(t, l); err != nil {
		t.Fatal(err)
	}
	cut.Store(true)
	send()
	ctx := within(t, testkit.Patience)
	for _, c := range []chan struct{}{silent, dropped} {
		select {
		case <-c:
		case <-ctx.Done():
			t.Fatal("the connection is kept after the session")
		}
	}
}

// faulty is a connection whose writes fail while the network is down.
type faulty struct {
	net.Conn
	down    *atomic.Bool
	commits chan struct{} // capacity 1: an OffsetCommit has failed
}

func (c *faulty) Write(b []byte) (int, error) {
	if !c.down.Load() {
		return c.Conn.Write(b)
	}
	if b[4] == 0 && b[5] == 8 {
		select {
		case c.commits <- struct{}{}:
		default:
		}
	}
	return 0, net.ErrClosed
}

// The client does not join its group while a commit is under way, so that one that is held back until the
// member has joined would wait forever.
func TestMemberJoinsAgainWhileItCommits(t *testing.T) {
	cfg := bundled(t, func(cfg *broker.Config) { cfg.GroupMinSessionTimeout = time.Second })
	create(t, open(t, cfg), "in", 1, nil)
	watcher, err := kgo.NewClient(cfg.ClientOptions()...)
	if err != nil {
		t.Fatal(err)
	}
	defer watcher.Close()
	var down atomic.Bool
	commits, way := make(chan struct{}, 1), cfg.Dialer
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := way(ctx, network, address)
		return &faulty{conn, &down, commits}, err
	}
	s := sitting(t, cfg, kafkaio.MemberConfig{Topics: []string{"in"}, SessionTimeout: time.Second})
	s.await(t, "the partition", owns(1))
	<-s.events

	ctx := within(t, testkit.Patience)
	down.Store(true)
	done := make(chan error, 1)
	go func() { done <- s.Commit(ctx, map[kafkaio.Partition]kafkaio.Position{{Topic: "in"}: {Offset: 0}}) }()
	<-commits
	for members := 1; members > 0 && ctx.Err() == nil; {
		groups, err := kadm.NewClient(watcher).DescribeGroups(ctx, cfg.Group)
		if err != nil {
			t.Fatal(err)
		}
		members = len(groups[cfg.Group].Members)
	}
	down.Store(false)
	for _, want := range []string{"lost", "assigned"} {
		select {
		case got := <-s.events:
			if got != want {
				t.Fatalf("%s, want %s", got, want)
			}
		case <-ctx.Done():
			t.Fatalf("the partition is not %s", want)
		}
	}
	if err := <-done; err != nil {
		t.Errorf("commit: %v", err)
	}
}

// The client joins under a new id if the group does not know the old one, and keeps its partitions. Others may have
// had them in between.
func TestAMemberThatIsEvictedWhileItJoinsLosesItsPartitions(t *testing.T) {
	cfg := bundled(t)
	cfg.Transactions = true
	create(t, open(t, cfg), "in", 1, nil)
	admin, err := kgo.NewClient(cfg.ClientOptions()...)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	ctx := within(t, testkit.Patience)
	var evict atomic.Bool
	beforeJoin := func() assign.Data {
		if evict.Swap(false) {
			if _, err := kadm.NewClient(admin).LeaveGroup(ctx, kadm.LeaveGroup(cfg.Group).InstanceIDs("one")); err != nil {
				t.Error(err)
			}
		}
		return assign.Data{}
	}
	s := sitting(t, cfg, kafkaio.MemberConfig{Topics: []string{"in"}, Instance: "one", Balancing: kafkaio.Balancing{Data: beforeJoin}})
	s.await(t, "the partition", owns(1))
	<-s.events

	evict.Store(true)
	s.Rebalance()
	for _, want := range []string{"lost", "assigned"} {
		select {
		case got := <-s.events:
			if got != want {
				t.Fatalf("%s, want %s", got, want)
			}
		case <-ctx.Done():
			t.Fatalf("the partition is not %s", want)
		}
	}
	s.await(t, "the partition again", owns(1))
	if err := s.Commit(ctx, map[kafkaio.Partition]kafkaio.Position{{Topic: "in"}: {Offset: 0}}); err != nil {
		t.Errorf("commit under the new id: %v", err)
	}
}

// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit"
)

// The clients know only the address of the first broker, which is the one that is taken out.
func TestOneBrokerGrowsToFourAndShrinksToThreeUnderLoad(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	first := c.add()
	first.start()
	c.awaitInSync()
	l := c.startLoad(false)
	if testkit.Long() {
		for range 30 { // enough data for the throttle to matter
			l.advance()
		}
	}

	c.note("from one broker to three")
	c.add()
	c.add()
	l.duringOutage(func() {
		first.stop()
		for _, n := range c.nodes {
			n.peers = c.peers()
			n.start()
		}
		c.awaitInSync()
	})
	c.throttle()
	c.spread(c.nodes)
	l.advance()

	c.note("to four")
	fourth := c.add()
	fourth.peers = first.peer + "," + fourth.peer
	fourth.start()
	c.awaitInSync()
	c.spread(c.nodes)
	l.advance()

	c.note("%v is taken out", first)
	c.configure(first, "cordoned.log.dirs", "*")
	if err := c.unregister(first); err == nil {
		t.Fatalf("%v was unregistered while it has replicas", first)
	}
	c.spread(c.others(first))
	first.mayEnd.Store(true)
	must(t, c.unregister(first))
	c.nodes = c.others(first)
	c.awaitInSync()
	l.finish()
	if testkit.Long() && first.wait() == nil { // it takes two sessions
		t.Errorf("%v was removed, and has ended without an error", first)
	}
}

func TestEmptiedDiskIsFilledAgainUnderLoad(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.found()
	l := c.startLoad(false)
	order := c.rng.Perm(len(c.nodes))
	if !testkit.Long() {
		order = order[:1]
	}
	for _, i := range order {
		n := c.nodes[i]
		c.awaitInSync()
		c.note("%v gets an empty disk", n)
		kill(n)
		must(t, os.RemoveAll(n.data()))
		n.start()
		c.awaitInSync()
		l.advance()
	}
	l.finish()
}

// throttle limits the copying to new replicas of the load's topics, to a few times the rate of the load.
func (c *cluster) throttle() {
	const rate = "200000"
	c.configure(nil, "leader.replication.throttled.rate", rate)
	c.configure(nil, "follower.replication.throttled.rate", rate)
	results, err := c.admin().AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{
		{Name: "leader.replication.throttled.replicas", Value: new("*")},
		{Name: "follower.replication.throttled.replicas", Value: new("*")},
	}, topics...)
	must(c.t, err)
	for _, r := range results {
		must(c.t, r.Err)
	}
}

// configure sets a config of a broker, or with nil of all brokers.
func (c *cluster) configure(n *node, name, value string) {
	var ids []int32
	if n != nil {
		ids = append(ids, n.id)
	}
	results, err := c.admin().AlterBrokerConfigs(c.t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, ids...)
	must(c.t, err)
	for _, r := range results {
		must(c.t, r.Err)
	}
}

// spread moves each partition, also the internal ones, to three of some brokers, and waits until it is there.
func (c *cluster) spread(over []*node) {
	t := c.t
	m, err := over[0].metadata(t.Context())
	must(t, err)
	var moves kadm.AlterPartitionAssignmentsReq
	for _, topic := range m.Topics {
		for _, p := range topic.Partitions {
			var ids []int32
			for _, i := range c.rng.Perm(len(over))[:3] {
				ids = append(ids, over[i].id)
			}
			moves.Assign(*topic.Topic, p.Partition, ids)
		}
	}
	results, err := c.admin().AlterPartitionAssignments(t.Context(), moves)
	must(t, err)
	must(t, results.Error())
	c.await("the reassignments to end", patience, func(ctx context.Context) error {
		for _, n := range c.nodes {
			m, err := n.metadata(ctx)
			if err != nil {
				return err
			}
			for _, topic := range m.Topics {
				for _, p := range topic.Partitions {
					if want := moves[*topic.Topic][p.Partition]; !slices.Equal(p.Replicas, want) {
						return fmt.Errorf("%v says that %s/%d is on %v, want %v", n, *topic.Topic, p.Partition, p.Replicas, want)
					}
				}
			}
		}
		moving, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, over[0].ask())
		if err == nil && (moving.ErrorCode != 0 || len(moving.Topics) > 0) {
			err = errors.Join(kerr.ErrorForCode(moving.ErrorCode), fmt.Errorf("%d topics are listed as moving", len(moving.Topics)))
		}
		return err
	})
	c.note("the partitions have moved")
	c.awaitInSync()
}

func (c *cluster) unregister(n *node) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = n.id
	resp, err := req.RequestWith(c.t.Context(), c.others(n)[0].ask())
	must(c.t, err)
	return kerr.ErrorForCode(resp.ErrorCode)
}

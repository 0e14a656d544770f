// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

const (
	clusterSize = 3
	// clusterTimeout bounds every wait for a cluster.
	clusterTimeout = 90 * time.Second
)

// A cluster is the running brokers of one side. The member at index i has the node id i+1.
type cluster struct {
	name    string
	members []member
	admin   *kgo.Client
}

// A member is the process of one broker. It keeps its address across restarts.
type member interface {
	addr() string
	pid() (int, error)
	kill() // like kill -9; does nothing if the broker is not running
	restart(context.Context) error
}

// clusters compares a cluster of three Millrace brokers with a cluster of three Apache Kafka brokers.
func (b *bench) clusters(ctx context.Context, r *report) error {
	results := &clusterReport{plan: b.clusterPlan()}
	defer results.write(r)
	for _, part := range b.parts {
		if part != "loads" && part != "failover" {
			return fmt.Errorf("cluster has the parts loads and failover, not %q", part)
		}
	}
	if b.selects("kafka") {
		if _, err := kafkanode.Classpath(); err != nil {
			return fmt.Errorf("the comparison needs Apache Kafka: %w", err)
		}
		r.note("Apache Kafka %s", kafkanode.Version)
	}
	var all []*cluster
	defer func() {
		for _, c := range all {
			c.stop()
		}
	}()
	for _, side := range []struct {
		name  string
		start func(context.Context) ([]member, error)
	}{{rig.Bundled, b.startOurCluster}, {rig.Kafka, b.startTheirCluster}} {
		if !slices.Contains(b.selectedBrokers(), side.name) {
			continue
		}
		members, err := side.start(ctx)
		c := &cluster{name: side.name, members: members}
		if all = append(all, c); err == nil {
			c.admin, err = c.client(fastFailoverOpts()...)
		}
		if err != nil {
			return c.failed(err)
		}
		b.logf("%s: %d brokers are ready", c.name, len(members))
	}
	if len(results.plan.loads) > 0 {
		if err := b.loadClusters(ctx, all, results); err != nil {
			return err
		}
	}
	var errs []error
	for _, c := range all {
		errs = append(errs, c.failed(b.failovers(ctx, c, results)))
		c.stop()
	}
	return errors.Join(errs...)
}

// A clusterPlan defines what the "cluster" group measures, and for how long.
type clusterPlan struct {
	loads    []clusterLoad
	round    time.Duration  // length of one round of one load
	warmUp   map[string]int // number of unmeasured rounds, by side
	measured int            // number of measured rounds
	faults   []fault
}

// clusterPlan fits the group into seven minutes, or into 90 s with -quick.
func (b *bench) clusterPlan() clusterPlan {
	p := clusterPlan{loads: clusterLoads(), round: 4 * time.Second, warmUp: map[string]int{rig.Bundled: 1, rig.Kafka: 8}, measured: 5, faults: faults()}
	if b.quick {
		p.round, p.warmUp[rig.Kafka], p.measured = 2*time.Second, 1, 1
	}
	switch parts := b.parts; {
	case len(parts) == 0 && b.quick: // two faults that need no restart
		p.faults = []fault{p.faults[0], p.faults[len(p.faults)-1]}
	case len(parts) == 0:
	case !slices.Contains(parts, "loads"):
		p.loads = nil
	case !slices.Contains(parts, "failover"):
		p.faults = nil
	}
	return p
}

// stop kills the members. It may be called again.
func (c *cluster) stop() {
	if c.admin != nil {
		c.admin.Close()
	}
	killAll(c.members)
	c.admin, c.members = nil, nil
}

// failed adds the cluster's name to an error.
func (c *cluster) failed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", c.name, err)
}

func killAll(members []member) {
	for _, m := range members {
		m.kill()
	}
}

// client opens a client seeded with all members. It produces without compression, to the partition set in each record.
func (c *cluster) client(opts ...kgo.Opt) (*kgo.Client, error) {
	var seeds []string
	for _, m := range c.members {
		seeds = append(seeds, m.addr())
	}
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}, opts...)...)
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	return client, nil
}

// create creates a topic with a replica on every member and one partition per element of leaders. It waits until those
// brokers lead their partitions.
func (c *cluster) create(ctx context.Context, topic string, leaders ...int32) error {
	size := int32(len(c.members))
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, -1, -1
	t.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new(fmt.Sprint(size/2 + 1))}}
	for p, leader := range leaders {
		a := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p)}
		for i := range size {
			a.Replicas = append(a.Replicas, (leader-1+i)%size+1)
		}
		t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.admin)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // the client may have sent the request twice
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return c.awaitInSync(ctx, topic, leaders...)
}

// awaitInSync waits until every member reports that all replicas of a topic are in sync, and that the topic's first
// partitions have the given leaders.
func (c *cluster) awaitInSync(ctx context.Context, topic string, leaders ...int32) error {
	return await(ctx, "the replicas of "+topic, func(ctx context.Context) error {
		for i := range c.members {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
			resp, err := req.RequestWith(ctx, c.admin.Broker(i+1))
			if err == nil {
				err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
			}
			if err != nil {
				return fmt.Errorf("broker %d: %w", i+1, err)
			}
			for _, p := range resp.Topics[0].Partitions {
				if len(p.ISR) < len(c.members) || int(p.Partition) < len(leaders) && p.Leader != leaders[p.Partition] {
					return fmt.Errorf("broker %d: partition %d has the leader %d and %v in sync", i+1, p.Partition, p.Leader, p.ISR)
				}
			}
		}
		return nil
	})
}

// remove deletes a topic.
func (c *cluster) remove(ctx context.Context, topic string) error {
	if _, err := kadm.NewClient(c.admin).DeleteTopic(ctx, topic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("delete topic %s: %w", topic, err)
	}
	return nil
}

// controller returns the id of the active controller. It cannot use a Metadata request, because Apache Kafka names an
// arbitrary broker in that response.
func (c *cluster) controller(ctx context.Context) (id int32, err error) {
	err = await(ctx, "a controller", func(ctx context.Context) error {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
		resp, err := req.RequestWith(ctx, c.admin)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return err
		}
		p := resp.Topics[0].Partitions[0]
		if id = p.LeaderID; p.ErrorCode == 0 && id < 1 {
			return errors.New("the quorum has no leader")
		}
		return kerr.ErrorForCode(p.ErrorCode)
	})
	return id, err
}

// await calls check until it succeeds. After clusterTimeout it returns the last error.
func await(ctx context.Context, what string, check func(context.Context) error) error {
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(clusterTimeout); ; <-poll.C {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
	}
}

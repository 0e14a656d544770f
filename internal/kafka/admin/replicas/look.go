// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sys/backoff"
)

const retryPause = 200 * time.Millisecond

// Look returns the state of the cluster, never from the client's cache. It retries failed requests until ctx ends.
func Look(ctx context.Context, cl *kgo.Client) (*State, error) {
	for {
		cluster, err := describeCluster(ctx, cl)
		if err != nil {
			return nil, fmt.Errorf("describe the cluster: %w", err)
		}
		// Send all requests to one broker, so that the responses are consistent. Prefer the controller, which learns of
		// changes first.
		var one kmsg.Requestor = cl
		if cluster.ControllerID != NoBroker {
			one = cl.Broker(int(cluster.ControllerID))
		}
		s, err := read(ctx, one)
		if err == nil {
			return s, nil
		}
		if rejection, ok := errors.AsType[*kerr.Error](err); ok && !rejection.Retriable {
			return nil, err
		}
		if backoff.Sleep(ctx, retryPause) != nil {
			return nil, fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

func read(ctx context.Context, from kmsg.Requestor) (*State, error) {
	s := new(State)
	if err := s.readPartitions(ctx, from); err != nil {
		return nil, err
	}
	cluster, err := describeCluster(ctx, from)
	if err != nil {
		return nil, fmt.Errorf("describe the cluster: %w", err)
	}
	s.ClusterID = cluster.ClusterID
	s.setBrokers(cluster.Brokers)
	return s, nil
}

func describeCluster(ctx context.Context, from kmsg.Requestor) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// readPartitions reads the partitions and their reassignments. It lists the reassignments before and after the metadata
// request, so that it misses none that begins or ends meanwhile. The extra replicas of a missed reassignment would look
// like a higher replication factor.
func (s *State) readPartitions(ctx context.Context, from kmsg.Requestor) error {
	before, err := s.listMoves(ctx, from)
	if err != nil {
		return err
	}
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, from)
	if err != nil {
		return fmt.Errorf("list the partitions: %w", err)
	}
	after, err := s.listMoves(ctx, from)
	if err != nil {
		return err
	}
	for _, t := range metadata.Topics {
		if t.Topic == nil {
			continue
		}
		for _, p := range t.Partitions {
			s.Partitions = append(s.Partitions, Partition{
				Topic: *t.Topic, Partition: p.Partition, Internal: t.IsInternal,
				Leader: p.Leader, Replicas: Without(p.Replicas), ISR: Without(p.ISR),
			})
		}
	}
	slices.SortFunc(s.Partitions, compare)
	for _, t := range slices.Concat(before, after) {
		for _, m := range t.Partitions {
			if p := s.Partition(t.Topic, m.Partition); p != nil {
				p.Replicas, p.Move = m.Replicas, &Move{Adding: Without(m.AddingReplicas), Removing: Without(m.RemovingReplicas), Total: -1}
			}
		}
	}
	return nil
}

func (s *State) listMoves(ctx context.Context, from kmsg.Requestor) ([]kmsg.ListPartitionReassignmentsResponseTopic, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, from)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil {
		return resp.Topics, nil
	}
	if err = fmt.Errorf("list the reassignments: %w", err); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		s.Refused = err
		return nil, nil
	}
	return nil, err
}

// drainingTag is the tagged field with which Millrace's broker reports that it is stopping or has a failing disk.
const drainingTag = 1000

// setBrokers builds s.Brokers, and counts the leaders and replicas of each. Kafka before 4.0 does not list fenced
// brokers, so they are known only as replicas.
func (s *State) setBrokers(listed []kmsg.DescribeClusterResponseBroker) {
	byID := make(map[int32]*Broker)
	for _, b := range listed {
		byID[b.NodeID] = &Broker{ID: b.NodeID, Address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), Fenced: b.IsFenced}
		b.UnknownTags.Each(func(tag uint32, _ []byte) {
			if tag == drainingTag {
				byID[b.NodeID].Draining = true
			}
		})
		if b.Rack != nil {
			byID[b.NodeID].Rack = *b.Rack
		}
	}
	for _, p := range s.Partitions {
		for _, id := range p.Replicas {
			if byID[id] == nil {
				byID[id] = &Broker{ID: id, Fenced: true}
			}
			byID[id].Replicas++
			if id == p.Leader {
				byID[id].Leaders++
			}
		}
	}
	for _, b := range byID {
		s.Brokers = append(s.Brokers, *b)
	}
	slices.SortFunc(s.Brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
}

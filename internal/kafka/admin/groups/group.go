// SPDX-License-Identifier: Apache-2.0

// Package groups describes the groups of any Kafka cluster: their state, members and lag.
package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A Group is a group of any type.
type Group struct {
	Name        string   `json:"group"`
	Type        string   `json:"type"` // classic, consumer, share or streams
	State       string   `json:"state"`
	Assignor    string   `json:"assignor"`
	Coordinator int32    `json:"coordinator"`
	Members     []Member `json:"members"`

	Topology *Topology `json:"topology,omitempty"` // of a streams group
}

// A Member is a member of a Group.
type Member struct {
	Member   string           `json:"member"`
	Instance string           `json:"instance,omitempty"`
	Client   string           `json:"client"`
	Host     string           `json:"host"`
	Epoch    int32            `json:"epoch,omitempty"` // of KIP-848
	Assigned []TopicPartition `json:"assigned"`
	Thread   *Thread          `json:"thread,omitempty"` // of a streams group
}

// A TopicPartition is a partition of a topic.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// Describe describes the named groups. For each group that it cannot describe, it calls the callback with the error and
// the broker's error message.
func Describe(ctx context.Context, cl *kgo.Client, failed func(group string, err error, text string), names ...string) ([]Group, error) {
	adm := kadm.NewClient(cl)
	classic, err := adm.DescribeGroups(ctx, names...)
	if err != nil {
		return nil, err
	}
	var all []Group
	for _, name := range names {
		g, ok := classic[name]
		if ok && g.Err == nil && g.State != "Dead" {
			all = append(all, classicGroup(&g))
			continue
		}
		consumer, err := adm.DescribeConsumerGroups(ctx, name)
		if c, ok := consumer[name]; ok && err == nil && c.Err == nil {
			all = append(all, consumerGroup(&c))
			continue
		}
		if share, ok := DescribeShare(ctx, adm, name); ok {
			all = append(all, share)
			continue
		}
		streams, err := describeStreams(ctx, cl, name)
		if err == nil {
			all = append(all, streams)
			continue
		}
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			g.Err, g.ErrMessage = err, ""
		}
		failed(name, cmp.Or(g.Err, error(kerr.GroupIDNotFound)), g.ErrMessage)
	}
	return all, nil
}

func classicGroup(g *kadm.DescribedGroup) Group {
	info := Group{
		Name: g.Group, Type: "classic", State: g.State, Assignor: g.Protocol, Coordinator: g.Coordinator.NodeID,
		Members: []Member{},
	}
	for _, m := range g.Members {
		of := Member{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Assigned: []TopicPartition{}}
		if m.InstanceID != nil {
			of.Instance = *m.InstanceID
		}
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				for _, p := range t.Partitions {
					of.Assigned = append(of.Assigned, TopicPartition{t.Topic, p})
				}
			}
		}
		Sort(of.Assigned)
		info.Members = append(info.Members, of)
	}
	return info
}

func consumerGroup(g *kadm.DescribedConsumerGroup) Group {
	info := Group{
		Name: g.Group, Type: "consumer", State: g.State, Assignor: g.AssignorName, Coordinator: g.Coordinator.NodeID,
		Members: []Member{},
	}
	for _, m := range g.Members {
		of := Member{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: m.MemberEpoch, Assigned: []TopicPartition{}}
		if m.InstanceID != nil {
			of.Instance = *m.InstanceID
		}
		m.Assignment.Each(func(t string, p int32) { of.Assigned = append(of.Assigned, TopicPartition{t, p}) })
		Sort(of.Assigned)
		info.Members = append(info.Members, of)
	}
	return info
}

// Sort orders partitions by topic and number.
func Sort(all []TopicPartition) { slices.SortFunc(all, Compare) }

// Compare is the order of Sort.
func Compare(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// memberOf returns the member to which a partition is assigned, or the zero Member.
func (g *Group) memberOf(tp TopicPartition) Member {
	for _, m := range g.Members {
		if slices.Contains(m.Assigned, tp) {
			return m
		}
	}
	return Member{}
}

// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// A groupAdmin inspects the application's consumer group and removes members from it, without joining it.
type groupAdmin struct {
	client *kgo.Client
	group  string
}

// Occupants lists the members of the application's group by kind. Each entry is a client id and a host.
type Occupants struct {
	Java    []string // threads of Kafka Streams
	Holders []string // see [Kafka.Hold]
	Others  []string
}

// Occupants describes the application's group without joining it.
func (k *Kafka) Occupants(ctx context.Context) (o Occupants, _ error) {
	err := retrying(ctx, func() (err error) {
		o, err = k.group.occupants(ctx)
		return err
	})
	if err != nil {
		return o, fmt.Errorf("describe the group: %w", clientconfig.Needs("DESCRIBE", err))
	}
	return o, nil
}

func (a groupAdmin) occupants(ctx context.Context) (o Occupants, _ error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{a.group}
	resp, err := req.RequestWith(ctx, requestor{a.client})
	if err != nil || len(resp.Groups) == 0 {
		return o, err
	}
	g := resp.Groups[0]
	if g.ErrorCode == kerr.GroupIDNotFound.Code { // or the group does not use the classic protocol
		return Occupants{Java: a.streamsMembers(ctx)}, nil
	}
	for _, m := range g.Members {
		kind := &o.Others
		switch {
		case m.InstanceID != nil && strings.HasPrefix(*m.InstanceID, holderPrefix):
			kind = &o.Holders
		case g.Protocol == "stream", g.Protocol == "" && strings.Contains(m.ClientID, "-StreamThread-"): // a rebalancing group reports no protocol
			kind = &o.Java
		}
		*kind = append(*kind, m.ClientID+" at "+m.ClientHost)
	}
	return o, kerr.ErrorForCode(g.ErrorCode)
}

// streamsMembers lists the members of a group with group.protocol=streams (KIP-1071). Most brokers do not support the
// request, so a failure counts as no members. That is safe, because a group with such members rejects all others.
func (a groupAdmin) streamsMembers(ctx context.Context) (members []string) {
	find := kmsg.NewPtrFindCoordinatorRequest() // franz-go does not route the request below
	find.CoordinatorKey = a.group
	coordinator, err := find.RequestWith(ctx, requestor{a.client})
	if err != nil || coordinator.ErrorCode != 0 {
		return nil
	}
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{a.group}
	resp, err := req.RequestWith(ctx, a.client.Broker(int(coordinator.NodeID)))
	if err != nil {
		return nil
	}
	for _, g := range resp.Groups {
		for _, m := range g.Members {
			members = append(members, m.ClientID+" at "+m.ClientHost)
		}
	}
	return members
}

// AllCommitted returns the group's offsets for all topics. If stable is set, it waits for offsets in open transactions.
func (k *Kafka) AllCommitted(ctx context.Context, stable bool) (map[Partition]Position, error) {
	found, err := k.committed(ctx, nil, stable)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	return found, err
}

// Hopeless reports whether a group error is permanent. A join fails with the same error, and explains it.
func Hopeless(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && permanentJoinErrors[code] != ""
}

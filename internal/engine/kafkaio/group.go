// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// Occupants are the members of the application's group, by kind. Each is its client id and host.
type Occupants struct {
	Java    []string // threads of Kafka Streams
	Holders []string // see [Kafka.Hold]
	Others  []string
}

// Occupants describes the application's group without joining it.
func (k *Kafka) Occupants(ctx context.Context) (o Occupants, _ error) {
	err := retrying(ctx, func() (err error) {
		o, err = k.occupants(ctx)
		return err
	})
	if err != nil {
		return o, fmt.Errorf("describe the group: %w", clientconfig.Needs("DESCRIBE", err))
	}
	return o, nil
}

func (k *Kafka) occupants(ctx context.Context) (o Occupants, _ error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{k.cfg.Group}
	resp, err := req.RequestWith(ctx, asker{k.main})
	if err != nil || len(resp.Groups) == 0 {
		return o, err
	}
	g := resp.Groups[0]
	if g.ErrorCode == kerr.GroupIDNotFound.Code { // or it is no classic group
		return Occupants{Java: k.streamsMembers(ctx)}, nil
	}
	for _, m := range g.Members {
		kind := &o.Others
		switch {
		case m.InstanceID != nil && strings.HasPrefix(*m.InstanceID, holderPrefix):
			kind = &o.Holders
		case g.Protocol == "stream", g.Protocol == "" && strings.Contains(m.ClientID, "-StreamThread-"): // a group that rebalances tells no protocol
			kind = &o.Java
		}
		*kind = append(*kind, m.ClientID+" at "+m.ClientHost)
	}
	return o, kerr.ErrorForCode(g.ErrorCode)
}

// streamsMembers lists the members of a group with group.protocol=streams (KIP-1071). Most brokers do not know the
// request, so a failure means none. That is safe: a group that has such members refuses all others.
func (k *Kafka) streamsMembers(ctx context.Context) (members []string) {
	find := kmsg.NewPtrFindCoordinatorRequest() // the client does not route the request
	find.CoordinatorKey = k.cfg.Group
	coordinator, err := find.RequestWith(ctx, asker{k.main})
	if err != nil || coordinator.ErrorCode != 0 {
		return nil
	}
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{k.cfg.Group}
	resp, err := req.RequestWith(ctx, k.main.Broker(int(coordinator.NodeID)))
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

// AllCommitted returns the group's offsets of all topics. If stable is set, it waits for those of open transactions.
func (k *Kafka) AllCommitted(ctx context.Context, stable bool) (map[Partition]Position, error) {
	found, err := k.committed(ctx, nil, stable)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	return found, err
}

// Hopeless reports whether an error about the group is one that also ends a join, which explains it.
func Hopeless(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && hopeless[code] != ""
}

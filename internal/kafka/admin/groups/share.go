// SPDX-License-Identifier: Apache-2.0

package groups

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Share is the type of share groups (KIP-932). Their start offsets take the place of committed offsets.
const Share = "share"

// DescribeShare describes a share group, and reports false if the cluster shows none of that name.
func DescribeShare(ctx context.Context, adm *kadm.Client, name string) (Group, bool) {
	described, err := adm.DescribeShareGroups(ctx, name)
	g, ok := described[name]
	if err != nil || !ok || g.Err != nil {
		return Group{}, false
	}
	info := Group{Name: name, Type: Share, State: g.GroupState, Assignor: g.Assignor, Coordinator: g.Coordinator.NodeID, Members: []Member{}}
	for _, m := range g.Members {
		of := Member{Member: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: m.MemberEpoch, Assigned: []TopicPartition{}}
		m.Assignment.Each(func(t string, p int32) { of.Assigned = append(of.Assigned, TopicPartition{t, p}) })
		Sort(of.Assigned)
		info.Members = append(info.Members, of)
	}
	return info, true
}

// Offsets returns the committed offsets of a group, or the start offsets of a share group.
func Offsets(ctx context.Context, adm *kadm.Client, name string) (_ kadm.OffsetResponses, share bool, err error) {
	_, share = DescribeShare(ctx, adm, name)
	offsets, _, err := offsetsOf(ctx, adm, name, share)
	return offsets, share, err
}

// offsetsOf is Offsets for a group whose type is known. For a share group it also returns the broker's response, which
// contains the lags.
func offsetsOf(ctx context.Context, adm *kadm.Client, name string, share bool) (kadm.OffsetResponses, kadm.ShareOffsets, error) {
	if !share {
		offsets, err := adm.FetchOffsets(ctx, name)
		return offsets, nil, err
	}
	described, err := adm.DescribeShareGroupOffsets(ctx, name)
	if err = cmp.Or(err, described.Error()); err != nil {
		return nil, nil, err
	}
	offsets := kadm.OffsetResponses{}
	described[name].Offsets.Each(func(o kadm.ShareOffset) {
		offsets.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset}, Err: o.Err})
	})
	return offsets, described[name].Offsets, nil
}

// SPDX-License-Identifier: Apache-2.0

package group

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// DescribeGroups describes the named groups, each with its own error code. The caller fills in the authorized
// operations.
func (c *Coordinator) DescribeGroups(ctx context.Context, _ Client, req *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	resp.Version = req.Version
	calls := make([]*machine.Call, len(req.Groups))
	for i, id := range req.Groups {
		calls[i] = c.ask(ctx, c.partitionOf(id), func(t token) event {
			return describeEvent{token: t, version: req.Version, group: id}
		})
	}
	for i, id := range req.Groups {
		a := calls[i].Wait(ctx)
		d, ok := a.Body.(kmsg.DescribeGroupsResponseGroup)
		if !ok {
			d = kmsg.NewDescribeGroupsResponseGroup()
			d.Group, d.ErrorCode = id, a.Code
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// ListGroups lists the groups of all partitions that this broker leads, sorted by id. It fails if any partition is
// still loading, because a client would mistake a partial list for a complete one.
func (c *Coordinator) ListGroups(ctx context.Context, _ Client, req *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	resp := kmsg.NewPtrListGroupsResponse()
	resp.Version = req.Version
	calls := make([]*machine.Call, c.machines.Len())
	for p := range c.machines.Len() {
		calls[p] = c.ask(ctx, p, func(t token) event {
			return listEvent{token: t, states: req.StatesFilter, types: req.TypesFilter}
		})
	}
	for _, q := range calls {
		a := q.Wait(ctx)
		if a.Code == machine.CodeNotCoordinator {
			continue
		}
		if a.Code != errNone {
			resp.ErrorCode = a.Code
			continue
		}
		resp.Groups = append(resp.Groups, a.Body.([]kmsg.ListGroupsResponseGroup)...)
	}
	if resp.ErrorCode != errNone {
		resp.Groups = nil
	}
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int {
		return cmp.Compare(a.Group, b.Group)
	})
	return resp
}

// DeleteGroups deletes the named groups and their offsets, except groups that have members. It returns once the
// deletion is in the log.
func (c *Coordinator) DeleteGroups(ctx context.Context, _ Client, req *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	resp.Version = req.Version
	groups := distinct(slices.Clone(req.Groups))
	calls := make([]*machine.Call, len(groups))
	for i, id := range groups {
		calls[i] = c.ask(ctx, c.partitionOf(id), func(t token) event {
			return deleteEvent{token: t, group: id}
		})
	}
	for i, id := range groups {
		a := calls[i].Wait(ctx)
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode = id, a.Code
		if code, ok := a.Body.(int16); ok {
			g.ErrorCode = code
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// ListConfigResources (74), versions 0-1. It lists topics, brokers and their loggers, the groups that have their own
// configs, and client metrics subscriptions. Version 0 lists only the subscriptions.

func (h *configAPI) listConfigResources(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ListConfigResourcesRequest)
	resp := req.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	resp.ConfigResources = []kmsg.ListConfigResourcesResponseConfigResource{}
	if resp.ErrorCode = codeOf(h.auth.authorize(r, acl.DescribeConfigs, acl.Cluster())); resp.ErrorCode != 0 {
		return resp
	}
	if req.Version == 0 {
		req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}
	}
	for _, kind := range req.ResourceTypes {
		if !slices.Contains(listedKinds, kmsg.ConfigResourceType(kind)) {
			resp.ErrorCode = kerr.UnsupportedVersion.Code
			return resp
		}
	}
	add := func(kind kmsg.ConfigResourceType, names ...string) {
		if len(req.ResourceTypes) > 0 && !slices.Contains(req.ResourceTypes, int8(kind)) {
			return
		}
		for _, name := range names {
			c := kmsg.NewListConfigResourcesResponseConfigResource()
			c.Name, c.Type = name, int8(kind)
			resp.ConfigResources = append(resp.ConfigResources, c)
		}
	}
	add(kmsg.ConfigResourceTypeGroupConfig, h.topics.Configs.ConfiguredGroups()...)
	live := h.liveNodes(r.conn.Listener)
	for _, n := range live {
		add(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(n.id)))
	}
	for _, n := range live {
		add(kmsg.ConfigResourceTypeBrokerLogger, strconv.Itoa(int(n.id)))
	}
	for c := range h.meta.Image().ClientMetrics.All() {
		add(kmsg.ConfigResourceTypeClientMetrics, c.Name)
	}
	for _, t := range h.topics.All() {
		add(kmsg.ConfigResourceTypeTopic, t.Name)
	}
	return resp
}

// listedKinds are the resource types that a request may name.
var listedKinds = []kmsg.ConfigResourceType{
	kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger,
	kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig,
}

// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ApiVersions (18), versions 0-5.

// softwareName is what KIP-511 allows as name and version of a client.
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func (h *Handler) apiVersions(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ApiVersionsRequest)
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	if req.Version >= 3 && !(softwareName.MatchString(req.ClientSoftwareName) && softwareName.MatchString(req.ClientSoftwareVersion)) {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	if req.ClusterID != nil { // the client says whom it takes this broker for (KIP-1242)
		switch {
		case req.NodeID == -1:
			resp.ErrorCode = kerr.InvalidRequest.Code
			return resp
		case *req.ClusterID != h.topics.ClusterID || req.NodeID != h.nodeID:
			resp.ErrorCode = kerr.RebootstrapRequired.Code
			return resp
		}
	}
	r.conn.Software, r.conn.SoftwareVersion = fmt.Sprintf("%.100s", req.ClientSoftwareName), fmt.Sprintf("%.100s", req.ClientSoftwareVersion)
	for _, a := range h.apis {
		if h.announces(a.key) && (h.cluster == nil || !isOfShareGroups(a.key)) {
			resp.ApiKeys = append(resp.ApiKeys, versionsOf(a))
		}
	}
	m := h.meta.Image()
	resp.FinalizedFeaturesEpoch = m.Offset
	for _, f := range features() {
		if h.cluster != nil && f.name == shareFeature {
			continue
		}
		// Clients before v4 fail at a lowest level of 0 (KAFKA-17492).
		if f.min > 0 || req.Version >= 4 {
			s := kmsg.NewApiVersionsResponseSupportedFeature()
			s.Name, s.MinVersion, s.MaxVersion = f.name, f.min, f.max
			resp.SupportedFeatures = append(resp.SupportedFeatures, s)
		}
		if level := f.levelIn(m); level > 0 {
			n := kmsg.NewApiVersionsResponseFinalizedFeature()
			n.Name, n.MinVersionLevel, n.MaxVersionLevel = f.name, level, level
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, n)
		}
	}
	return resp
}

func versionsOf(a *api) kmsg.ApiVersionsResponseApiKey {
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey, k.MinVersion, k.MaxVersion = a.key.Int16(), a.min, a.max
	if a.from0 {
		k.MinVersion = 0
	}
	return k
}

// unsupportedApiVersions answers a version of ApiVersions that this broker does
// not know, in version 0, which everybody reads, with the range that it knows.
func unsupportedApiVersions(a *api) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	resp.ApiKeys = append(resp.ApiKeys, versionsOf(a))
	return resp
}

// announces reports whether ApiVersions lists a key. Without a subscription, clients are not to spend a
// request or a connection on asking for one.
func (h *Handler) announces(key kmsg.Key) bool {
	return key != kmsg.GetTelemetrySubscriptions && key != kmsg.PushTelemetry || h.telemetry.HasSubscriptions()
}

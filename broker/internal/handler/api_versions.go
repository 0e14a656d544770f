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

// softwareName matches the client names and versions that KIP-511 allows.
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func (h *Handler) apiVersions(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ApiVersionsRequest)
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	if req.Version >= 3 && !(softwareName.MatchString(req.ClientSoftwareName) && softwareName.MatchString(req.ClientSoftwareVersion)) {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	if req.ClusterID != nil { // the client names the cluster and broker that it expects (KIP-1242)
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
		if h.advertises(a.key) && (h.cluster == nil || !isShareAPI(a.key)) {
			resp.ApiKeys = append(resp.ApiKeys, versionsOf(a))
		}
	}
	m := h.meta.Image()
	resp.FinalizedFeaturesEpoch = m.Offset
	for _, f := range features() {
		if h.cluster != nil && f.name == shareFeature {
			continue
		}
		// Clients before v4 fail on a minimum level of 0 (KAFKA-17492).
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
	if a.advertisesV0 {
		k.MinVersion = 0
	}
	return k
}

// unsupportedApiVersions returns the response to an unknown version of ApiVersions. The response has version 0, which
// every client can read, and lists the supported range.
func unsupportedApiVersions(a *api) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	resp.ApiKeys = append(resp.ApiKeys, versionsOf(a))
	return resp
}

// advertises reports whether ApiVersions lists a key. The telemetry keys are hidden while there is no subscription, so
// that clients spend no request or connection on them.
func (h *Handler) advertises(key kmsg.Key) bool {
	return key != kmsg.GetTelemetrySubscriptions && key != kmsg.PushTelemetry || h.telemetry.HasSubscriptions()
}

// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ApiVersions (18), versions 0-5.

// A feature is one that clients ask for by name and level (KIP-584).
type feature struct {
	name     string
	min, max int16 // levels that could be chosen
	level    int16 // until an operator sets another
}

// features has those of this broker.
func features() []feature {
	return []feature{
		{name: "metadata.version", min: 33, max: 33, level: 33}, // 4.4-IV2: the broker can't act as an earlier release of Kafka
		{name: "group.version", min: 0, max: 1, level: 1},       // KIP-848 consumer groups
		{name: "streams.version", min: 0, max: 1, level: 1},     // KIP-1071 streams groups
		{name: "share.version", min: 0, max: 2, level: 2},       // KIP-932, and KIP-1191: dead-letter topics
		{name: "transaction.version", min: 0, max: 2, level: 2}, // KIP-890: an epoch for each transaction
		// With one replica and one voter, both levels of these mean the same. An upgrade to a release sets them.
		{name: "eligible.leader.replicas.version", min: 0, max: 1}, // KIP-966
		{name: "kraft.version", min: 0, max: 1},                    // KIP-853
	}
}

// softwareName is what KIP-511 allows as name and version of a client.
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func (b *Broker) apiVersions(_ context.Context, r *request) kmsg.Response {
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
		case *req.ClusterID != b.topics.ClusterID || req.NodeID != b.cfg.NodeID:
			resp.ErrorCode = kerr.RebootstrapRequired.Code
			return resp
		}
	}
	r.conn.Software, r.conn.SoftwareVersion = fmt.Sprintf("%.100s", req.ClientSoftwareName), fmt.Sprintf("%.100s", req.ClientSoftwareVersion)
	for _, a := range apis() {
		if b.announces(a.key) && (b.cluster == nil || !isOfShareGroups(a.key)) {
			resp.ApiKeys = append(resp.ApiKeys, versionsOf(a))
		}
	}
	m := b.meta.Image()
	resp.FinalizedFeaturesEpoch = m.Offset
	for _, f := range features() {
		if b.cluster != nil && f.name == shareFeature {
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

func versionsOf(a api) kmsg.ApiVersionsResponseApiKey {
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey, k.MinVersion, k.MaxVersion = a.key.Int16(), a.min, a.max
	if a.from0 {
		k.MinVersion = 0
	}
	return k
}

// unsupportedApiVersions answers a version of ApiVersions that this broker does
// not know, in version 0, which everybody reads, with the range that it knows.
func unsupportedApiVersions() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	for _, a := range apis() {
		if a.key == kmsg.ApiVersions {
			resp.ApiKeys = append(resp.ApiKeys, versionsOf(a))
		}
	}
	return resp
}

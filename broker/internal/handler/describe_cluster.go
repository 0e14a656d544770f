// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// DescribeCluster (60), versions 0-2. It describes only brokers, because there are no separate controllers.

// The endpoint types that a client may request.
const (
	brokerEndpoints     = 1
	controllerEndpoints = 2
)

// drainingTag is the number of a tagged field that marks a broker that is handing its partitions over. Kafka does not
// know the field. Package internal/kafka/admin/replicas reads it.
const drainingTag = 1000

func (h *clusterAPI) describeCluster(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeClusterRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	resp.EndpointType = brokerEndpoints
	resp.ControllerID = -1
	if req.Version >= 1 && req.EndpointType != brokerEndpoints {
		err := refusal.New(kerr.UnsupportedEndpointType, "Unsupported endpoint type %d", req.EndpointType)
		if req.EndpointType == controllerEndpoints {
			err = refusal.New(kerr.MismatchedEndpointType, "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER")
		}
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	resp.ClusterID, resp.ControllerID = h.topics.ClusterID, h.controller(h.liveNodes(r.conn.Listener))
	for _, n := range h.nodes(r.conn.Listener) {
		if !n.fenced || req.IncludeFencedBrokers {
			described := kmsg.DescribeClusterResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack, IsFenced: n.fenced}
			if n.draining {
				described.UnknownTags.Set(drainingTag, []byte{1})
			}
			resp.Brokers = append(resp.Brokers, described)
		}
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = h.auth.clusterOperations(r)
	}
	return resp
}

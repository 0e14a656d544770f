// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// UnregisterBroker (64), version 0. Unlike in Apache Kafka, a broker that still has replicas cannot be unregistered.

func (h *clusterAPI) unregisterBroker(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.UnregisterBrokerRequest)
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	err := h.auth.authorize(r, acl.Alter, acl.Cluster())
	switch {
	case err != nil:
	case h.cluster == nil && req.BrokerID != h.nodeID:
		err = control.NotRegistered(req.BrokerID)
	case h.cluster == nil:
		err = invalidRequest("This broker is not a member of a cluster.")
	default:
		err = h.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
			record, err := control.Remove(m, req.BrokerID)
			return []meta.Record{record}, err
		})
	}
	resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
	return resp
}

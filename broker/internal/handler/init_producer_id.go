// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// InitProducerId (22), versions 0-5. An idempotent producer always gets a new id at epoch 0, even if it sends its
// previous id (KIP-360). A request with a transactional id goes to the transaction coordinator.

func (h *transactionAPI) initProducerID(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.InitProducerIDRequest)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if resp.ErrorCode = codeOf(h.authorizeProducer(r, req.TransactionalID)); resp.ErrorCode != 0 {
		return resp
	}
	if req.TransactionalID != nil && *req.TransactionalID == "" || (req.ProducerID == -1) != (req.ProducerEpoch == -1) {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	if req.TransactionalID != nil {
		c, code := h.txns.Coordinator(ctx)
		if resp.ErrorCode = code; code == 0 {
			resp = c.InitProducerID(ctx, req)
		}
		resp.ErrorCode = fencedCode(req.Version < 4, resp.ErrorCode)
		return resp
	}
	id, err := h.ids.Next(ctx)
	if err != nil {
		h.log.Error("init producer id", "err", err)
		resp.ErrorCode = kerr.CoordinatorNotAvailable.Code // retriable: a full disk may recover
		return resp
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
	return resp
}

// authorizeProducer authorizes the request for a producer id. Without a transactional id, permission to write to any
// one topic is enough (KIP-679).
func (h *transactionAPI) authorizeProducer(r *request, transactionalID *string) error {
	if transactionalID != nil {
		return h.auth.authorize(r, acl.Write, acl.TransactionalID(*transactionalID))
	}
	if h.auth.writesSomeTopic(r) {
		return nil
	}
	return h.auth.authorize(r, acl.IdempotentWrite, acl.Cluster())
}

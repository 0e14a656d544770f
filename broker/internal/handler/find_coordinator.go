// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// FindCoordinator (10), versions 0-6. The coordinator of a group or transactional id is the leader of its partition in
// an internal topic. Requests for a share coordinator are rejected, because only Kafka's brokers send them.

// Types of coordinators.
const (
	groupCoordinator       = 0
	transactionCoordinator = 1
	shareCoordinator       = 2 // coordinates the state of a share partition
)

func (h *groupAPI) findCoordinator(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.FindCoordinatorRequest)
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	keys := req.CoordinatorKeys
	if req.Version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	live := h.liveNodes(r.conn.Listener)
	for _, key := range keys {
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.NodeID, c.Port = key, -1, -1
		c.ErrorMessage = new(string) // never null, as in Kafka
		if err := h.authorizeCoordinator(r, req, key); err != nil {
			c.ErrorCode, c.ErrorMessage = codeOf(err), message(err)
		} else if n, err := h.coordinatorNode(ctx, live, req.CoordinatorType, key); err == nil {
			c.NodeID, c.Host, c.Port = n.id, n.host, n.port
		} else if c.ErrorCode = err.Code; req.CoordinatorType != shareCoordinator || req.Version < 4 {
			c.ErrorMessage = &err.Description
		}
		resp.Coordinators = append(resp.Coordinators, c)
	}
	if req.Version < 4 {
		c := resp.Coordinators[0]
		resp.ErrorCode, resp.ErrorMessage = c.ErrorCode, c.ErrorMessage
		if c.ErrorCode == 0 {
			resp.ErrorMessage = kmsg.StringPtr("NONE")
		}
		resp.NodeID, resp.Host, resp.Port = c.NodeID, c.Host, c.Port
	}
	return resp
}

func (h *groupAPI) authorizeCoordinator(r *request, req *kmsg.FindCoordinatorRequest, key string) error {
	switch {
	case req.CoordinatorType == groupCoordinator:
		return h.auth.authorize(r, acl.Describe, acl.Group(key))
	case req.CoordinatorType == transactionCoordinator:
		return h.auth.authorize(r, acl.Describe, acl.TransactionalID(key))
	case req.CoordinatorType == shareCoordinator && req.Version >= 6:
		return h.auth.authorize(r, acl.ClusterAction, acl.Cluster())
	default:
		return nil // the request is invalid
	}
}

// coordinatorNode returns the coordinator of key. The error is retriable only if its cause is temporary. Otherwise
// clients would retry forever.
func (h *groupAPI) coordinatorNode(ctx context.Context, live nodeList, kind int8, key string) (node, *kerr.Error) {
	topic := statelog.OffsetsTopic
	switch kind {
	case groupCoordinator:
	case transactionCoordinator:
		if _, code := h.txns.Coordinator(ctx); code != 0 {
			return node{}, kerr.CoordinatorNotAvailable
		}
		topic = statelog.TransactionsTopic
	default:
		return node{}, kerr.InvalidRequest
	}
	if n, ok := live.find(statelog.CoordinatorOf(h.topics, topic, key)); ok {
		return n, nil
	}
	return node{}, kerr.CoordinatorNotAvailable
}

// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/acl"
)

// FindCoordinator (10), versions 0-6: this node coordinates groups and
// transactions. Only brokers ask for the coordinator of a share partition, so that is refused.

// Types of coordinators.
const (
	groupCoordinator       = 0
	transactionCoordinator = 1
	shareCoordinator       = 2 // of the state of a share partition
)

func (b *Broker) findCoordinator(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.FindCoordinatorRequest)
	resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	keys := req.CoordinatorKeys
	if req.Version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	for _, key := range keys {
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.NodeID, c.Host, c.Port = key, b.cfg.NodeID, r.conn.Listener.Host, r.conn.Listener.Port
		c.ErrorMessage = new(string) // never null, as in Kafka
		if err := b.authorizeCoordinator(r, req, key); err != nil {
			c.ErrorCode, c.ErrorMessage = codeOf(err), message(err)
			c.NodeID, c.Host, c.Port = -1, "", -1
		} else if err := b.coordinatorError(ctx, req.CoordinatorType); err != nil {
			if c.ErrorCode = err.Code; req.CoordinatorType != shareCoordinator || req.Version < 4 {
				c.ErrorMessage = &err.Description
			}
			c.NodeID, c.Host, c.Port = -1, "", -1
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

func (b *Broker) authorizeCoordinator(r *request, req *kmsg.FindCoordinatorRequest, key string) error {
	switch {
	case req.CoordinatorType == groupCoordinator:
		return b.authorize(r, acl.Describe, acl.Group(key))
	case req.CoordinatorType == transactionCoordinator:
		return b.authorize(r, acl.Describe, acl.TransactionalID(key))
	case req.CoordinatorType == shareCoordinator && req.Version >= 6:
		return b.authorize(r, acl.ClusterAction, acl.Cluster())
	default:
		return nil // the request is invalid
	}
}

// coordinatorError is retriable only if it may go away: clients would ask for ever.
func (b *Broker) coordinatorError(ctx context.Context, kind int8) *kerr.Error {
	switch kind {
	case groupCoordinator:
		return nil
	case transactionCoordinator:
		if _, code := b.transactionCoordinator(ctx); code != 0 {
			return kerr.CoordinatorNotAvailable
		}
		return nil
	default:
		return kerr.InvalidRequest
	}
}

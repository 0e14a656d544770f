// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/acl"
)

// A handler checks an operation before it looks whether the resource exists, so that a refusal tells nothing:
//
//	if err := b.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
//		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
//		return resp
//	}
//
// The error has the name of the resource. If the client has not sent that name (it has sent a topic id, or asked
// about a group that reads the topic), the answer gets the code alone.

// authorize returns nil if the sender of r may do op, and else the refusal, which it logs.
func (b *Broker) authorize(r *request, op acl.Operation, on acl.Resource) error {
	if b.allows(r, op, on) {
		return nil
	}
	b.log.Warn("not authorized", "principal", r.conn.Principal, "operation", op.String(), "resource", on.String(),
		"request", kmsg.NameForKey(r.Key()), "addr", r.conn.Addr)
	return &acl.RefusalError{Principal: r.conn.Principal, Operation: op, Resource: on}
}

// authorizeCreation checks the creation of a topic, which Create on the cluster or on the topic allows.
func (b *Broker) authorizeCreation(r *request, topic string) error {
	if b.allows(r, acl.Create, acl.Cluster()) {
		return nil
	}
	return b.authorize(r, acl.Create, acl.Topic(topic))
}

// allows reports whether the sender of r may do op, and logs nothing. It filters lists, and tries the first of two
// rights of which one is enough.
func (b *Broker) allows(r *request, op acl.Operation, on acl.Resource) bool {
	return b.cfg.Authorizer == nil || r.conn.IsProgram() || b.askAuthorizer(r, op, on, false)
}

// authorizedOperations returns the bit field of the operations that the sender of r may do (KIP-430).
func (b *Broker) authorizedOperations(r *request, on acl.Resource) (bits int32) {
	for _, op := range on.Type.Operations() {
		if b.allows(r, op, on) {
			bits |= 1 << op
		}
	}
	return bits
}

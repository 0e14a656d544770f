// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"encoding/base64"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// A handler checks an operation before it looks whether the resource exists, so that a refusal tells nothing:
//
//	if err := b.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
//		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
//		return resp
//	}
//
// The error has the name of the resource. If the client has not sent that name, the answer must not have it: see
// authorizeTopic and hiddenTopics.

// authorize returns nil if the sender of r may do op, and else the refusal, which it logs and counts.
func (b *Broker) authorize(r *request, op acl.Operation, on acl.Resource) error {
	if b.allows(r, op, on) {
		return nil
	}
	b.counts.denied.WithLabelValues(op.String(), on.Type.String()).Inc()
	b.log.Warn("not authorized", "principal", r.conn.Principal, "operation", op.String(), "resource", fmt.Sprintf("%v:%.255s", on.Type, on.Name),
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
	return !b.cfg.ACLs || b.decide(r.asker(), op, on)
}

// An asker is the sender of a request, as far as decisions depend on it.
type asker struct {
	acl.Client
	listener *server.Listener
	request  kmsg.Key
}

func (r *request) asker() asker {
	return asker{acl.Client{Principal: r.conn.Principal, Addr: r.conn.Addr}, r.conn.Listener, kmsg.Key(r.Key())}
}

func (b *Broker) decide(who asker, op acl.Operation, on acl.Resource) bool {
	if b.isSuper(who.Principal) {
		return true
	}
	allowed := b.acls.Set().Decide(who.Client, op, on).Allows(b.cfg.AllowEveryoneIfNoACL)
	if b.cfg.Authorizer != nil {
		return b.askAuthorizer(who, op, on, allowed)
	}
	return allowed
}

func (b *Broker) isSuper(principal string) bool {
	return principal == server.Program || principal == server.Peer || slices.Contains(b.cfg.SuperUsers, principal)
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

// authorizeTopic is authorize for a topic that the request names by its id if byID is set. An id that no topic has
// passes: there is no name to check, and the handler will not find it.
func (b *Broker) authorizeTopic(r *request, op acl.Operation, byID bool, name string, id topics.ID) error {
	if !b.restricts(r) {
		return nil
	}
	t, _ := b.lookup(byID, name, id)
	return b.authorizeFound(r, op, byID, name, t)
}

// authorizeFound is authorizeTopic for a caller that has the result of [Broker.lookup], which may be nil.
func (b *Broker) authorizeFound(r *request, op acl.Operation, byID bool, name string, t *topics.Topic) error {
	if !byID {
		return b.authorize(r, op, acl.Topic(name))
	}
	if t == nil {
		return nil
	}
	if err := b.authorize(r, op, acl.Topic(t.Name)); err == nil || b.describes(r, t.Name) {
		return err
	}
	return &acl.RefusalError{Principal: r.conn.Principal, Operation: op, Resource: acl.Topic("id " + base64.RawURLEncoding.EncodeToString(t.ID[:]))}
}

// describes reports whether the sender of r may know of a topic.
func (b *Broker) describes(r *request, topic string) bool {
	return b.allows(r, acl.Describe, acl.Topic(topic))
}

// restricts reports whether anything can be refused to the sender of r.
func (b *Broker) restricts(r *request) bool { return b.cfg.ACLs && !b.isSuper(r.conn.Principal) }

// sift removes the elements of a request that check refuses, and returns their answers.
func sift[Q, A any](asked *[]Q, check func(Q) error, answer func(Q, error) A) (refused []A) {
	*asked = slices.DeleteFunc(*asked, func(q Q) bool {
		err := check(q)
		if err != nil {
			refused = append(refused, answer(q, err))
		}
		return err != nil
	})
	return refused
}

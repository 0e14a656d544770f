// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/acls"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// A handler authorizes an operation before it checks whether the resource exists, so that a denial reveals nothing:
//
//	if err := h.auth.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
//		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
//		return resp
//	}
//
// The error contains the name of the resource. If the client did not send that name, for example because it sent a
// topic id, the response must not reveal the name: see authorizeTopic and authorizeGroupTopics.

// An Authorizer decides which operations clients may perform. Its fields must not change after the first use.
type Authorizer struct {
	Enabled      bool     // if false, all operations are allowed
	SuperUsers   []string // super.users
	AllowIfNoACL bool     // allow.everyone.if.no.acl.found

	// Custom, if not nil, makes the final decision for all but super users. byACLs is the decision of the ACLs.
	Custom func(who Requester, op acl.Operation, on acl.Resource, byACLs bool) bool

	ACLs   *acls.Store
	Topics *topics.Registry
	Denied *prometheus.CounterVec // counts denials by operation and resource type
	Logger *slog.Logger
}

// authorize returns nil if the sender of r may perform op. Otherwise it logs, counts and returns the denial.
func (a *Authorizer) authorize(r *request, op acl.Operation, on acl.Resource) error {
	if a.allows(r, op, on) {
		return nil
	}
	a.Denied.WithLabelValues(op.String(), on.Type.String()).Inc()
	a.Logger.Warn("not authorized", "principal", r.conn.Principal, "operation", op.String(), "resource", fmt.Sprintf("%v:%.255s", on.Type, on.Name),
		"request", kmsg.NameForKey(r.Key()), "addr", r.conn.Addr)
	return &acl.RefusalError{Principal: r.conn.Principal, Operation: op, Resource: on}
}

// authorizeCreation authorizes the creation of a topic, which needs Create on either the cluster or the topic.
func (a *Authorizer) authorizeCreation(r *request, topic string) error {
	if a.allows(r, acl.Create, acl.Cluster()) {
		return nil
	}
	return a.authorize(r, acl.Create, acl.Topic(topic))
}

// allows reports whether the sender of r may perform op, without logging a denial. Use it to filter lists, and to try
// the first of two permissions if either is enough.
func (a *Authorizer) allows(r *request, op acl.Operation, on acl.Resource) bool {
	return !a.Enabled || a.decide(r.requester(), op, on)
}

// A Requester describes the sender of a request for an authorization decision.
type Requester struct {
	acl.Client
	Listener *server.Listener
	Request  kmsg.Key
}

func (r *request) requester() Requester {
	return Requester{acl.Client{Principal: r.conn.Principal, Addr: r.conn.Addr}, r.conn.Listener, kmsg.Key(r.Key())}
}

func (a *Authorizer) decide(who Requester, op acl.Operation, on acl.Resource) bool {
	if a.isSuper(who.Principal) {
		return true
	}
	allowed := a.ACLs.Set().Decide(who.Client, op, on).Allows(a.AllowIfNoACL)
	if a.Custom != nil {
		return a.Custom(who, op, on, allowed)
	}
	return allowed
}

func (a *Authorizer) isSuper(principal string) bool {
	return principal == server.Program || principal == server.Peer || slices.Contains(a.SuperUsers, principal)
}

// authorizedOperations returns the bit field of the operations that the sender of r may perform (KIP-430).
func (a *Authorizer) authorizedOperations(r *request, on acl.Resource) (bits int32) {
	for _, op := range on.Type.Operations() {
		if a.allows(r, op, on) {
			bits |= 1 << op
		}
	}
	return bits
}

// authorizeTopic is authorize for a topic that the request names by id if byID is set, or else by name. An unknown id
// passes: there is no name to check, and the handler will not find the topic.
func (a *Authorizer) authorizeTopic(r *request, op acl.Operation, byID bool, name string, id topics.ID) error {
	if !a.isRestricted(r) {
		return nil
	}
	t, _ := lookup(a.Topics, byID, name, id)
	return a.authorizeFound(r, op, byID, name, t)
}

// authorizeFound is authorizeTopic for a caller that has already called [lookup]. t may be nil.
func (a *Authorizer) authorizeFound(r *request, op acl.Operation, byID bool, name string, t *topics.Topic) error {
	if !byID {
		return a.authorize(r, op, acl.Topic(name))
	}
	if t == nil {
		return nil
	}
	if err := a.authorize(r, op, acl.Topic(t.Name)); err == nil || a.mayDescribe(r, t.Name) {
		return err
	}
	return &acl.RefusalError{Principal: r.conn.Principal, Operation: op, Resource: acl.Topic("id " + base64.RawURLEncoding.EncodeToString(t.ID[:]))}
}

// mayDescribe reports whether the sender of r may describe a topic.
func (a *Authorizer) mayDescribe(r *request, topic string) bool {
	return a.allows(r, acl.Describe, acl.Topic(topic))
}

// isRestricted reports whether any operation can be denied to the sender of r.
func (a *Authorizer) isRestricted(r *request) bool { return a.Enabled && !a.isSuper(r.conn.Principal) }

// removeRejected removes the elements that fail a check from a request. For each removed element it calls the last
// argument to build a response element, and it returns these.
func removeRejected[Q, A any](requested *[]Q, check func(Q) error, respond func(Q, error) A) (rejected []A) {
	*requested = slices.DeleteFunc(*requested, func(q Q) bool {
		err := check(q)
		if err != nil {
			rejected = append(rejected, respond(q, err))
		}
		return err != nil
	})
	return rejected
}

// writesSomeTopic reports whether the sender of r may write to at least one topic. A custom authorizer can be asked
// only about existing topics.
func (a *Authorizer) writesSomeTopic(r *request) bool {
	if !a.isRestricted(r) {
		return true
	}
	byACLs := a.ACLs.Set().AllowsSome(r.requester().Client, acl.Write, acl.TopicType, a.AllowIfNoACL)
	if a.Custom == nil {
		return byACLs
	}
	if a.Custom(r.requester(), acl.IdempotentWrite, acl.Cluster(), byACLs) {
		return true
	}
	for _, t := range a.Topics.All() {
		if a.allows(r, acl.Write, acl.Topic(t.Name)) {
			return true
		}
	}
	return false
}

// clusterOperations returns the client's authorized operations on the cluster, or none if it may not describe the
// cluster.
func (a *Authorizer) clusterOperations(r *request) int32 {
	if !a.allows(r, acl.Describe, acl.Cluster()) {
		return 0
	}
	return a.authorizedOperations(r, acl.Cluster())
}

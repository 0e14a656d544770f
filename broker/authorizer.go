// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"net/netip"
	"runtime/debug"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/handler"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// An Authorizer reports whether a client may do an operation. It has the last word, except on super users and on
// connections of [Broker.Dial]. It is called from many goroutines, for each resource of each request, so it should
// answer from memory. A panic is logged and refuses the operation.
type Authorizer func(Access) bool

// An Access is an operation that a client wants to do on a resource, which need not exist.
// docs/reference/authorization.md lists the operations of each request.
type Access struct {
	Principal string     // "User:billing"; "User:ANONYMOUS" without authentication
	Addr      netip.Addr // of the client
	Listener  string     // by name
	Request   kmsg.Key

	Operation    kmsg.ACLOperation
	ResourceType kmsg.ACLResourceType
	Resource     string // the name; "kafka-cluster" for the cluster

	AllowedByACLs bool // the decision of a broker without an Authorizer
}

// askAuthorizer returns the decision of [Config.Authorizer].
func (b *Broker) askAuthorizer(who handler.Requester, op acl.Operation, on acl.Resource, byACLs bool) bool {
	defer b.survive("the authorizer has panicked")
	return b.cfg.Authorizer(Access{
		Principal: who.Principal, Addr: who.Addr, Listener: who.Listener.Name, Request: who.Request,
		Operation: kmsg.ACLOperation(op), ResourceType: kmsg.ACLResourceType(on.Type), Resource: on.Name,
		AllowedByACLs: byACLs,
	})
}

// survive, when deferred, logs a panic of the program's code and ends it.
func (b *Broker) survive(message string) {
	if p := recover(); p != nil {
		b.log.Error(message, "panic", p, "stack", string(debug.Stack()))
	}
}

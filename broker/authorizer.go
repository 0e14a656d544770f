// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"net/netip"
	"runtime/debug"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/handler"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// An Authorizer reports whether a client may perform an operation. Its decision overrides the ACLs. It is not called
// for super users or for connections made with [Broker.Dial]. It is called from many goroutines, for each resource of
// each request, so it should not do I/O. A panic is logged and denies the operation.
type Authorizer func(Access) bool

// An Access is an operation that a client wants to perform on a resource. The resource need not exist.
// docs/reference/authorization.md lists the operations of each request.
type Access struct {
	Principal string     // such as "User:billing"; "User:ANONYMOUS" without authentication
	Addr      netip.Addr // the client's address
	Listener  string     // the listener's name
	Request   kmsg.Key

	Operation    kmsg.ACLOperation
	ResourceType kmsg.ACLResourceType
	Resource     string // the name; "kafka-cluster" for the cluster

	AllowedByACLs bool // the decision that the broker would make without an Authorizer
}

// callAuthorizer returns the decision of [Config.Authorizer].
func (b *Broker) callAuthorizer(who handler.Requester, op acl.Operation, on acl.Resource, byACLs bool) bool {
	defer b.recoverAndLog("the authorizer has panicked")
	return b.cfg.Authorizer(Access{
		Principal: who.Principal, Addr: who.Addr, Listener: who.Listener.Name, Request: who.Request,
		Operation: kmsg.ACLOperation(op), ResourceType: kmsg.ACLResourceType(on.Type), Resource: on.Name,
		AllowedByACLs: byACLs,
	})
}

// recoverAndLog, when deferred, recovers from a panic in the application's code and logs it.
func (b *Broker) recoverAndLog(message string) {
	if p := recover(); p != nil {
		b.log.Error(message, "panic", p, "stack", string(debug.Stack()))
	}
}

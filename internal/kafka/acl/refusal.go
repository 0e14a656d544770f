// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A RefusalError means that a principal is not authorized for an operation. It does not reveal whether the resource
// exists.
type RefusalError struct {
	Principal string
	Operation Operation
	Resource  Resource
}

// Error returns a message that begins with Kafka's standard text for the error code, because scripts look for that
// text.
func (e *RefusalError) Error() string {
	kind := e.Resource.Type.String()
	if e.Resource.Type == TransactionalIDType {
		kind = "Transactional Id"
	}
	return fmt.Sprintf("%s authorization failed. %.255s needs %v on %v.", kind, e.Principal, e.Operation, e.Resource)
}

// Unwrap returns the protocol's error for the type of the resource.
func (e *RefusalError) Unwrap() error {
	switch e.Resource.Type {
	case TopicType:
		return kerr.TopicAuthorizationFailed
	case GroupType:
		return kerr.GroupAuthorizationFailed
	case TransactionalIDType:
		return kerr.TransactionalIDAuthorizationFailed
	default:
		return kerr.ClusterAuthorizationFailed
	}
}
